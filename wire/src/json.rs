//! Reads JSON into types with little code for each type.
//!
//! `serde_json` compiles its parser into every type that it reads, and lets every struct be read from
//! an array, too. The page reads about a hundred types, and those copies were a tenth of its size.
//! Here the punctuation is read by functions that all types share. Escapes, fractions and values of
//! unknown shape are still left to `serde_json`.

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, IgnoredAny, Visitor,
};
use serde_json::{Error, Result, Value};

/// How deep arrays and objects may be nested, so that no text overflows the stack.
const DEEPEST: u32 = 128;

/// Like `serde_json::from_str`, except that a struct must be an object.
///
/// # Errors
/// What is wrong, with its line and column.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T> {
    let mut reader = Reader {
        rest: text,
        ..Reader::default()
    };
    let read = T::deserialize(&mut reader);
    let whole = read.and_then(|value| reader.end().map(|()| value));
    whole.map_err(|why| located(&why, &text[..text.len() - reader.rest.len()]))
}

fn located(why: &Error, before: &str) -> Error {
    let line = 1 + before.matches('\n').count();
    let column = 1 + before.chars().rev().take_while(|c| *c != '\n').count();
    Error::custom(format_args!("{why} at line {line} column {column}"))
}

fn expected(what: &str) -> Error {
    Error::custom(format_args!("expected {what}"))
}

/// JSON allows neither a plus sign nor leading zeros.
fn whole(digits: &str) -> Option<u64> {
    let is_plain = matches!(digits.as_bytes(), [b'0'] | [b'1'..=b'9', ..]);
    digits.parse().ok().filter(|_| is_plain)
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    depth: u32,
    /// An array or object has just been opened, so no comma comes next.
    is_first: bool,
    /// The key of an object comes next, where a number stands in quotes.
    is_key: bool,
    /// The variant that is being read is an object with content, not only a name.
    has_content: bool,
    /// The last string that had escapes.
    unescaped: String,
}

impl Reader<'_> {
    /// The next byte that is not whitespace.
    fn peek(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.rest.bytes().next() {
            self.rest = &self.rest[1..];
        }
        self.rest.bytes().next()
    }

    /// Skips this text if it comes next.
    fn take(&mut self, text: &str) -> bool {
        self.peek();
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn need(&mut self, text: &str) -> Result<()> {
        if self.take(text) {
            return Ok(());
        }
        Err(Error::custom(format_args!("expected `{text}`")))
    }

    fn end(&mut self) -> Result<()> {
        self.peek().map_or(Ok(()), |_| Err(expected("the end")))
    }

    fn open(&mut self, bracket: &str) -> Result<()> {
        if self.depth == DEEPEST {
            return Err(expected("less nesting"));
        }
        (self.depth, self.is_first) = (self.depth + 1, true);
        self.need(bracket)
    }

    fn close(&mut self, bracket: &str) -> Result<()> {
        (self.depth, self.is_first) = (self.depth - 1, false);
        self.need(bracket)
    }

    /// Whether another element or key comes before the closing bracket.
    fn has_next(&mut self) -> Result<bool> {
        if matches!(self.peek(), Some(b']' | b'}')) {
            return Ok(false);
        }
        if !std::mem::take(&mut self.is_first) {
            self.need(",")?;
        }
        Ok(true)
    }

    fn has_key(&mut self) -> Result<bool> {
        self.is_key = self.has_next()?;
        Ok(self.is_key)
    }

    fn colon(&mut self) -> Result<()> {
        self.is_key = false;
        self.need(":")
    }

    /// The next value, as `serde_json` reads it.
    fn delegate<T: DeserializeOwned>(&mut self, what: &str) -> Result<T> {
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter();
        let value = values.next().and_then(Result::ok);
        let value = value.ok_or_else(|| expected(what))?;
        self.rest = &self.rest[values.byte_offset()..];
        Ok(value)
    }

    fn string(&mut self) -> Result<&str> {
        if self.peek() != Some(b'"') {
            return Err(expected("a string"));
        }
        let inside = &self.rest[1..];
        let is_special = |byte| matches!(byte, b'"' | b'\\' | ..b' ');
        if let Some(end) = inside.bytes().position(is_special)
            && inside.as_bytes()[end] == b'"'
        {
            self.rest = &inside[end + 1..];
            return Ok(&inside[..end]);
        }
        self.unescaped = self.delegate("a valid string")?;
        Ok(&self.unescaped)
    }

    fn boolean(&mut self) -> Result<bool> {
        let is_true = self.take("true");
        let is_either = is_true || self.take("false");
        is_either
            .then_some(is_true)
            .ok_or_else(|| expected("true or false"))
    }

    fn unsigned(&mut self) -> Result<u64> {
        let wrong = || expected("a whole number from 0 to 2^64 - 1");
        if self.is_key {
            return whole(self.string()?).ok_or_else(wrong);
        }
        self.peek();
        let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E');
        let length = self.rest.bytes().take_while(is_part).count();
        let (digits, rest) = self.rest.split_at(length);
        let number = whole(digits).ok_or_else(wrong)?;
        self.rest = rest;
        Ok(number)
    }

    /// Begins a variant; true if it is an object that has to be closed.
    fn open_variant(&mut self) -> Result<bool> {
        self.has_content = self.peek() == Some(b'{');
        if self.has_content {
            self.open("{")?;
        }
        Ok(self.has_content)
    }

    /// Goes from the name of a variant to its content.
    fn content(&mut self) -> Result<()> {
        if !self.has_content {
            return Err(expected("an object with the content of this variant"));
        }
        self.is_first = false;
        self.colon()
    }
}

/// Methods of a deserializer that do what another one does.
macro_rules! same_as {
    ($other:ident: $($method:ident($($unused:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value> {
            self.$other(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.delegate::<Value>("a value")?.deserialize_any(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.delegate::<IgnoredAny>("a value")?;
        visitor.visit_unit()
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_bool(self.boolean()?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u64(self.unsigned()?)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i64(self.delegate("a whole number")?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_str(self.string()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take("null") {
            return visitor.visit_none();
        }
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.open("[")?;
        let value = visitor.visit_seq(&mut *self)?;
        self.close("]").map(|()| value)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.open("{")?;
        let value = visitor.visit_map(&mut *self)?;
        self.close("}").map(|()| value)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let is_object = self.open_variant()?;
        let value = visitor.visit_enum(&mut *self)?;
        if is_object {
            self.close("}")?;
        }
        Ok(value)
    }

    same_as!(deserialize_u64: deserialize_u8() deserialize_u16() deserialize_u32());
    same_as!(deserialize_i64: deserialize_i8() deserialize_i16() deserialize_i32());
    same_as!(deserialize_str: deserialize_string() deserialize_char() deserialize_identifier());
    same_as!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize));
    same_as!(deserialize_map: deserialize_struct(&'static str, &'static [&'static str]));
    serde::forward_to_deserialize_any!(f32 f64 bytes byte_buf unit unit_struct);
}

impl<'de> de::SeqAccess<'de> for Reader<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if !self.has_next()? {
            return Ok(None);
        }
        seed.deserialize(self).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Reader<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if !self.has_key()? {
            return Ok(None);
        }
        seed.deserialize(self).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        self.colon()?;
        seed.deserialize(self)
    }
}

impl<'de> de::EnumAccess<'de> for &mut Reader<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(&mut *self)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Reader<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        if !self.has_content {
            return Ok(());
        }
        self.content()?;
        self.need("null")
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        self.content()?;
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.content()?;
        self.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.content()?;
        self.deserialize_map(visitor)
    }
}

#[cfg(test)]
mod tests;
