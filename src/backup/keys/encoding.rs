//! Reads and replaces fields in protobuf and in JSON, without a schema. All other fields keep their
//! bytes.

use std::collections::BTreeMap;

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use crate::base::util::raw_json::RawJson;

/// A field's number in protobuf, and its name in JSON.
pub(super) type Field = (u32, &'static str);

/// An encoded message, or the value of a field. The value of a missing field is empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct ValueNode<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) is_json: bool,
}

/// The new value of a field.
#[derive(Clone, Copy)]
pub(super) enum Replacement<'a> {
    /// Removes the field.
    Nothing,
    Number(u64),
    /// A value in the encoding of its parent.
    Encoded(&'a [u8]),
}

/// Takes the first field of a protobuf message. Returns the field's number and value.
pub(super) fn take_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    if rest.is_empty() {
        return None;
    }

    let (number, kind) = decode_key(rest).ok()?;
    let length = match kind {
        WireType::Varint => rest.iter().position(|byte| *byte < 0x80)? + 1,
        WireType::LengthDelimited => usize::try_from(decode_varint(rest).ok()?).ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, rest.split_off(..length)?))
}

impl<'a> ValueNode<'a> {
    pub(super) const fn protobuf(bytes: &'a [u8]) -> Self {
        Self { bytes, is_json: false }
    }

    pub(super) const fn json(bytes: &'a [u8]) -> Self {
        Self { bytes, is_json: true }
    }

    /// Returns the members of a JSON object, unparsed.
    fn members(self) -> BTreeMap<String, RawJson<&'a str>> {
        serde_json::from_slice(self.bytes).unwrap_or_default()
    }

    /// Returns each occurrence of a field in a protobuf message.
    fn numbered(mut self, wanted: u32) -> impl Iterator<Item = Self> {
        let fields = std::iter::from_fn(move || take_field(&mut self.bytes));
        fields.filter(move |(number, _)| *number == wanted).map(|(_, bytes)| Self::protobuf(bytes))
    }

    pub(super) fn get(self, (number, name): Field) -> Self {
        let found = if self.is_json {
            let text = self.members().remove(name).map(RawJson::<&str>::text);
            text.filter(|text| *text != "null").map(str::as_bytes)
        } else {
            self.numbered(number).last().map(|node| node.bytes)
        };
        Self { bytes: found.unwrap_or_default(), ..self }
    }

    /// Returns the items of a repeated field.
    pub(super) fn items(self, field: Field) -> Vec<Self> {
        if !self.is_json {
            return self.numbered(field.0).collect();
        }
        let items: Vec<RawJson<&str>> =
            serde_json::from_slice(self.get(field).bytes).unwrap_or_default();
        items.into_iter().map(|item| Self::json(item.text().as_bytes())).collect()
    }

    /// Returns a value of a map of strings.
    pub(super) fn entry(self, field: Field, key: &'static str) -> String {
        if self.is_json {
            return self.get(field).text((0, key));
        }
        let entry =
            self.numbered(field.0).find(|entry| entry.get((1, "key")).bytes == key.as_bytes());
        entry.map_or_default(|entry| entry.text((2, "value")))
    }

    pub(super) fn has(self, field: Field) -> bool {
        !self.get(field).bytes.is_empty()
    }

    pub(super) fn text(self, field: Field) -> String {
        self.get(field).into_text()
    }

    pub(super) fn texts(self, field: Field) -> Vec<String> {
        self.items(field).into_iter().map(Self::into_text).collect()
    }

    fn into_text(self) -> String {
        if self.is_json {
            serde_json::from_slice(self.bytes).unwrap_or_default()
        } else {
            String::from_utf8_lossy(self.bytes).into_owned()
        }
    }

    /// Returns a number, or 1 for `true`.
    pub(super) fn number(self, field: Field) -> u64 {
        let mut bytes = self.get(field).bytes;
        if self.is_json {
            serde_json::from_slice(bytes).unwrap_or_else(|_| u64::from(bytes == b"true"))
        } else {
            decode_varint(&mut bytes).unwrap_or_default()
        }
    }

    /// Returns the message with other values of some fields.
    pub(super) fn with(self, replacements: &[(Field, Replacement<'_>)]) -> Vec<u8> {
        if self.is_json { self.with_members(replacements) } else { self.with_fields(replacements) }
    }

    fn with_members(self, replacements: &[(Field, Replacement<'_>)]) -> Vec<u8> {
        let mut members: BTreeMap<String, Vec<u8>> =
            self.members().into_iter().map(|(name, value)| (name, value.text().into())).collect();
        for ((_, name), replacement) in replacements {
            match replacement {
                Replacement::Nothing | Replacement::Encoded([]) => members.remove(*name),
                Replacement::Number(number) => {
                    members.insert((*name).to_owned(), number.to_string().into())
                }
                Replacement::Encoded(bytes) => members.insert((*name).to_owned(), bytes.to_vec()),
            };
        }

        let members: Vec<Vec<u8>> = members
            .into_iter()
            .map(|(name, value)| {
                [serde_json::Value::from(name).to_string().into(), value].join(&b':')
            })
            .collect();
        [b"{", &members.join(&b',')[..], b"}"].concat()
    }

    fn with_fields(self, replacements: &[(Field, Replacement<'_>)]) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.bytes.len());
        let mut rest = self.bytes;
        // Copies the fields that stay, and then appends the new ones: protobuf allows any order.
        while let before @ [_, ..] = rest
            && let Some((number, _)) = take_field(&mut rest)
        {
            if replacements.iter().all(|((replaced, _), _)| *replaced != number) {
                let field_with_tag = before.get(..before.len() - rest.len()).unwrap_or_default();
                message.extend_from_slice(field_with_tag);
            }
        }

        for ((number, _), replacement) in replacements {
            let (kind, varint, bytes) = match *replacement {
                Replacement::Nothing => continue,
                Replacement::Number(value) => (WireType::Varint, value, &[][..]),
                Replacement::Encoded(bytes) => {
                    (WireType::LengthDelimited, bytes.len() as u64, bytes)
                }
            };
            encode_key(*number, kind, &mut message);
            encode_varint(varint, &mut message);
            message.extend_from_slice(bytes);
        }

        message
    }
}
