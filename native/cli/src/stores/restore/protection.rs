//! Keeps a restore or recovery from making protected keys public, unless the user accepts that.

use crate::base::output::{Failure, print_stderr};
use crate::client::backup_file::BackupFile;
use crate::client::credentials;
use crate::client::endpoints::Endpoints;

const NOW_PUBLIC: &str = "warning: these keys required authentication, but this cluster has it \
                          disabled, so anyone will be able to read and change them";
const MAYBE_PUBLIC: &str = "warning: this backup does not record whether its keys required \
                            authentication. This cluster has it disabled, so anyone will be able \
                            to read and change them";

/// What happens to a backup's keys if they are restored without its users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// The backup's keys were public already, or the target cluster has authentication enabled.
    Unchanged,
    /// The keys required authentication, and become public.
    Public,
    /// The keys become public, and the backup does not record whether they were public before.
    Unknown,
}

impl Exposure {
    /// Compares the backup with the cluster.
    pub async fn of(endpoints: &Endpoints, file: &BackupFile) -> Result<Exposure, Failure> {
        let exposure = if file.enables_authentication() || file.preamble.header.protected {
            Exposure::Public
        } else if file.records_protection() {
            return Ok(Exposure::Unchanged);
        } else {
            Exposure::Unknown
        };
        let is_protected = credentials::is_enabled(&endpoints.in_range(None)).await?;
        Ok(if is_protected {
            Exposure::Unchanged
        } else {
            exposure
        })
    }

    /// Checks a restore that does not restore the backup's users. If protected keys would become
    /// public, it fails unless the user has accepted that, and warns otherwise. `remedy` names the
    /// flags that set `is_accepted`.
    ///
    /// An interrupted restore leaves public keys too, so call this before the first write.
    pub fn check(self, is_accepted: bool, remedy: &str) -> Result<(), Failure> {
        let problem = match self {
            Exposure::Unchanged => return Ok(()),
            Exposure::Public if !is_accepted => {
                "the backup's keys require authentication, but this would restore them without users"
            }
            Exposure::Unknown if !is_accepted => {
                "this backup does not record whether its keys required authentication"
            }
            Exposure::Public => {
                print_stderr(NOW_PUBLIC);
                return Ok(());
            }
            Exposure::Unknown => {
                print_stderr(MAYBE_PUBLIC);
                return Ok(());
            }
        };
        let detail = format!(
            "{problem}, and this cluster has authentication disabled. Nothing was changed. Enable it \
             first, or accept public keys with {remedy}"
        );
        Err(Failure::new("unprotected", detail))
    }
}
