//! Whole nodes on real sockets: the API form by form, forwarding, restarts, chaos, handshakes,
//! the observe stream.

mod api;
mod copied;
mod damage;
mod faults;
mod figures;
mod founding;
mod full;
mod inspect;
mod load;
mod members;
mod moved;
mod observe;
mod past;
mod peers;
mod rig;
mod survivor;
mod users;
#[path = "../common/wait.rs"]
mod wait;
