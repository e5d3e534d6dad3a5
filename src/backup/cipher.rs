//! Encrypts objects before upload, so that access to the store alone doesn't show what a backup
//! contains.
//!
//! An encrypted object begins with [`MAGIC`] and a random salt, from which the object's own key is
//! derived. The content follows in segments of 64 KiB, each encrypted with AES-256-GCM. A segment
//! is bound to its position, to the end of the object and to the object's name. So an object can't
//! be truncated, and can't take the place of another object.

use std::io;
use std::path::Path;
use std::str::FromStr;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::base::text::file::FileText;

/// The first bytes of an encrypted object. The last byte is the version of the format.
pub(crate) const MAGIC: &[u8; 8] = b"warden\0\x01";
const SALT_BYTES: usize = 32;
/// Length of a segment, without its tag.
const SEGMENT_BYTES: usize = 64 * 1024;
/// Length of a segment's tag.
const TAG_BYTES: usize = 16;
/// What the derived keys are for.
const PURPOSE: &[u8] = b"etcd-warden backup";

/// A key for backups.
#[derive(Clone)]
struct Key(Zeroizing<[u8; 32]>);

/// The keys for backups. The first key encrypts, and every key decrypts, so that a key can be
/// rotated.
#[derive(Clone, Debug)]
pub struct Keys(Vec<Key>);

impl std::fmt::Debug for Key {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Key")
    }
}

/// Text that is no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an encryption key must be 32 bytes in base64, one in each line: openssl rand -base64 32")]
pub struct ParseKeyError;

impl Keys {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let text = Zeroizing::new(FileText::read(path)?.without_inner_marks().exact()?);
        text.parse::<Self>().map_err(io::Error::other)
    }
}

impl FromStr for Keys {
    type Err = ParseKeyError;

    fn from_str(text: &str) -> Result<Self, ParseKeyError> {
        let keys: Vec<Key> = text.split_whitespace().map(parse_key).collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(ParseKeyError) } else { Ok(Self(keys)) }
    }
}

fn parse_key(text: &str) -> Result<Key, ParseKeyError> {
    let bytes = Zeroizing::new(STANDARD.decode(text).map_err(|_| ParseKeyError)?);
    let key = bytes.as_slice().try_into().map_err(|_| ParseKeyError)?;
    Ok(Key(Zeroizing::new(key)))
}

/// Why an object can't be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CipherError {
    /// The object is encrypted, and no key is given.
    #[error(
        "it is encrypted: give the key that it was written with, as encryptionKey in the \
         credentials or with --encryption-key"
    )]
    NoKey,
    /// The key is wrong, or the object was changed.
    #[error(
        "it can't be decrypted: the key is another one, or the object was changed. Give former \
         keys in further lines"
    )]
    Rejected,
    /// The system has no random numbers, or the object is too long.
    #[error("it can't be encrypted")]
    Sealing,
}

/// Whether a segment is the last of its object. The discriminant is a byte of the nonce, so a
/// truncated object fails to decrypt.
#[derive(Clone, Copy)]
enum Place {
    Inner = 0,
    Last = 1,
}

/// The key of one object, and the segment that comes next.
#[derive(Debug)]
struct Segments {
    key: LessSafeKey,
    name: String,
    number: u32,
}

impl Segments {
    fn new(key: &Key, salt: &[u8], name: &str) -> Result<Self, CipherError> {
        let derived = Salt::new(HKDF_SHA256, salt).extract(key.0.as_slice());
        let derived = derived.expand(&[PURPOSE], &AES_256_GCM).map_err(|_| CipherError::Sealing)?;
        let key = LessSafeKey::new(UnboundKey::from(derived));
        Ok(Self { key, name: name.to_owned(), number: 0 })
    }

    /// Returns the nonce of the next segment. No nonce is used twice with a key, since each object
    /// has its own key.
    fn next(&mut self, place: Place) -> Result<Nonce, CipherError> {
        let mut nonce = [0; NONCE_LEN];
        let [first, second, third, fourth] = self.number.to_be_bytes();
        nonce[..5].copy_from_slice(&[first, second, third, fourth, place as u8]);
        self.number = self.number.checked_add(1).ok_or(CipherError::Sealing)?;
        Ok(Nonce::assume_unique_for_key(nonce))
    }

    fn seal(&mut self, mut segment: Vec<u8>, place: Place) -> Result<Vec<u8>, CipherError> {
        let nonce = self.next(place)?;
        let encrypted =
            self.key.seal_in_place_append_tag(nonce, Aad::from(self.name.as_bytes()), &mut segment);
        encrypted.map(|()| segment).map_err(|_| CipherError::Sealing)
    }

    fn open(&mut self, mut segment: Vec<u8>, place: Place) -> Result<Vec<u8>, CipherError> {
        let nonce = self.next(place)?;
        let opened = self.key.open_in_place(nonce, Aad::from(self.name.as_bytes()), &mut segment);
        let length = opened.map_err(|_| CipherError::Rejected)?.len();
        segment.truncate(length);
        Ok(segment)
    }
}

/// Takes all segments from `rest` but the last one, even if that is complete: it may turn out to be
/// the object's last segment.
fn take_complete_segments(rest: &mut Vec<u8>, segment_bytes: usize) -> Vec<u8> {
    let later = rest.split_off(rest.len().saturating_sub(1) / segment_bytes * segment_bytes);
    std::mem::replace(rest, later)
}

/// Encrypts an object piece by piece.
#[derive(Debug)]
pub(crate) struct Sealer {
    segments: Segments,
    /// The bytes that aren't encrypted yet.
    rest: Vec<u8>,
    /// The magic number and the salt, until they are returned.
    header: Vec<u8>,
}

impl Sealer {
    /// Begins an object with this name.
    pub(crate) fn new(keys: &Keys, name: &str) -> Result<Self, CipherError> {
        let key = keys.0.first().ok_or(CipherError::Sealing)?;
        let mut salt = [0; SALT_BYTES];
        aws_lc_rs::rand::fill(&mut salt).map_err(|_| CipherError::Sealing)?;
        let segments = Segments::new(key, &salt, name)?;
        Ok(Self { segments, rest: Vec::new(), header: [MAGIC.as_slice(), &salt].concat() })
    }

    /// Adds bytes. Returns what can be written.
    pub(crate) fn update(&mut self, bytes: &[u8]) -> Result<Vec<u8>, CipherError> {
        self.rest.extend_from_slice(bytes);
        let mut encrypted = std::mem::take(&mut self.header);

        // The last segment is marked as such, so one segment is always held back.
        for segment in take_complete_segments(&mut self.rest, SEGMENT_BYTES).chunks(SEGMENT_BYTES) {
            encrypted.extend(self.segments.seal(segment.to_vec(), Place::Inner)?);
        }
        Ok(encrypted)
    }

    /// Returns the end of the object.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, CipherError> {
        let mut encrypted = self.header;
        encrypted.extend(self.segments.seal(self.rest, Place::Last)?);
        Ok(encrypted)
    }
}

/// Decrypts an object piece by piece. An unencrypted object passes through unchanged.
#[derive(Debug)]
pub struct Opener {
    keys: Option<Keys>,
    name: String,
    state: OpenerState,
    rest: Vec<u8>,
}

#[derive(Debug)]
enum OpenerState {
    /// The header isn't complete yet.
    Begins,
    Plain,
    /// Encrypted with one of these keys. The first segment shows with which key.
    Encrypted(Vec<Segments>),
}

/// Decrypts a segment. Keeps only the key that fits.
fn open(
    candidates: &mut Vec<Segments>,
    segment: &[u8],
    place: Place,
) -> Result<Vec<u8>, CipherError> {
    for (at, candidate) in candidates.iter_mut().enumerate() {
        if let Ok(plain) = candidate.open(segment.to_vec(), place) {
            candidates.swap(0, at);
            candidates.truncate(1);
            return Ok(plain);
        }
    }
    Err(CipherError::Rejected)
}

impl Opener {
    /// Begins to read an object with this name.
    pub fn new(keys: Option<&Keys>, name: &str) -> Self {
        Self {
            keys: keys.cloned(),
            name: name.to_owned(),
            state: OpenerState::Begins,
            rest: Vec::new(),
        }
    }

    /// Adds bytes. Returns the plaintext that has become available.
    pub fn update(&mut self, bytes: &[u8]) -> Result<Vec<u8>, CipherError> {
        self.rest.extend_from_slice(bytes);
        if matches!(self.state, OpenerState::Begins) {
            // So far, there may be fewer bytes than `MAGIC` has.
            let may_be_encrypted = self.rest.starts_with(MAGIC) || MAGIC.starts_with(&self.rest);
            if !may_be_encrypted {
                self.state = OpenerState::Plain;
            } else if self.rest.len() >= MAGIC.len() + SALT_BYTES {
                let keys = self.keys.as_ref().ok_or(CipherError::NoKey)?;
                let later = self.rest.split_off(MAGIC.len() + SALT_BYTES);
                let header = std::mem::replace(&mut self.rest, later);
                let salt = header.get(MAGIC.len()..).unwrap_or_default();
                let candidates = keys.0.iter().map(|key| Segments::new(key, salt, &self.name));
                self.state = OpenerState::Encrypted(candidates.collect::<Result<_, _>>()?);
            }
        }

        match &mut self.state {
            OpenerState::Begins => Ok(Vec::new()),
            OpenerState::Plain => Ok(std::mem::take(&mut self.rest)),
            OpenerState::Encrypted(candidates) => {
                let mut plain = Vec::new();
                let length = SEGMENT_BYTES + TAG_BYTES;
                for segment in take_complete_segments(&mut self.rest, length).chunks(length) {
                    plain.extend(open(candidates, segment, Place::Inner)?);
                }
                Ok(plain)
            }
        }
    }

    /// Returns the end of the content, if the object is complete.
    pub fn finish(self) -> Result<Vec<u8>, CipherError> {
        match self.state {
            OpenerState::Encrypted(mut candidates) => {
                open(&mut candidates, &self.rest, Place::Last)
            }
            // The object is shorter than the header of an encrypted object.
            OpenerState::Begins if self.rest.starts_with(MAGIC) => Err(CipherError::Rejected),
            OpenerState::Begins | OpenerState::Plain => Ok(self.rest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::testing::saved_by_powershell;

    fn key(byte: u8) -> Keys {
        STANDARD.encode([byte; 32]).parse().unwrap()
    }

    fn seal(content: &[u8], piece: usize) -> Vec<u8> {
        let mut sealer = Sealer::new(&key(7), "v2/x").unwrap();
        let mut encrypted: Vec<u8> =
            content.chunks(piece).flat_map(|piece| sealer.update(piece).unwrap()).collect();
        encrypted.extend(sealer.finish().unwrap());
        encrypted
    }

    fn opened(
        encrypted: &[u8],
        piece: usize,
        keys: Option<&Keys>,
        name: &str,
    ) -> Result<Vec<u8>, CipherError> {
        let mut opener = Opener::new(keys, name);
        let mut plain = Vec::new();
        for piece in encrypted.chunks(piece) {
            plain.extend(opener.update(piece)?);
        }

        plain.extend(opener.finish()?);
        Ok(plain)
    }

    #[test]
    fn what_was_encrypted_is_decrypted_whatever_the_pieces_are() {
        for length in [0, 1, SEGMENT_BYTES - 1, SEGMENT_BYTES, SEGMENT_BYTES + 1, 3 * SEGMENT_BYTES]
        {
            let content: Vec<u8> = (0..length).map(|at| u8::try_from(at % 251).unwrap()).collect();
            for piece in [1000, SEGMENT_BYTES + TAG_BYTES, usize::MAX] {
                let encrypted = seal(&content, piece);
                let plain = opened(&encrypted, piece, Some(&key(7)), "v2/x").unwrap();
                assert_eq!(plain, content, "{length} {piece}");
                assert!(
                    length < 100 || !encrypted.windows(100).any(|part| part == &content[..100])
                );
            }
        }
    }

    #[test]
    fn whatever_was_changed_is_rejected() {
        let content = vec![5; 2 * SEGMENT_BYTES + 9];
        let encrypted = seal(&content, 4096);
        let rejected = Err(CipherError::Rejected);
        let open = |bytes: &[u8], byte, name| opened(bytes, 4096, Some(&key(byte)), name);
        assert_eq!(open(&encrypted, 8, "v2/x"), rejected, "another key");
        assert_eq!(open(&encrypted, 7, "v2/y"), rejected, "another object's name");
        assert_eq!(opened(&encrypted, 4096, None, "v2/x"), Err(CipherError::NoKey));

        for length in
            [20, 40, 60, MAGIC.len() + SALT_BYTES + SEGMENT_BYTES + TAG_BYTES, encrypted.len() - 1]
        {
            assert_eq!(open(&encrypted[..length], 7, "v2/x"), rejected, "{length}");
        }

        for at in [10, 50, SEGMENT_BYTES + 100, encrypted.len() - 1] {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert_eq!(open(&changed, 7, "v2/x"), rejected, "{at}");
        }
    }

    #[test]
    fn replaced_key_still_decrypts() {
        let text = format!("{}\n{}\n", STANDARD.encode([8; 32]), STANDARD.encode([7; 32]));
        let both: Keys = text.parse().unwrap();
        let content = vec![5; 2 * SEGMENT_BYTES + 9];
        assert_eq!(opened(&seal(&content, 4096), 4096, Some(&both), "v2/x").unwrap(), content);
        assert_eq!(opened(&seal(b"", 1), 9, Some(&both), "v2/x").unwrap(), b"");
    }

    #[test]
    fn plain_objects_stay_readable() {
        for plain in [b"".as_slice(), b"wa", b"{\"version\":1}", &[0x1f, 0x8b, 8, 0]] {
            assert_eq!(opened(plain, 1, Some(&key(7)), "v2/x").unwrap(), plain);
            assert_eq!(opened(plain, 99, None, "v2/x").unwrap(), plain);
        }
        for text in ["", "c2hvcnQ=", "no base64"] {
            assert_eq!(text.parse::<Keys>().unwrap_err(), ParseKeyError, "{text}");
        }
    }

    #[test]
    fn keys_that_powershell_saved_are_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = format!("{}\n{}\n", STANDARD.encode([1; 32]), STANDARD.encode([2; 32]));
        for bytes in saved_by_powershell(&text) {
            std::fs::write(file.path(), bytes).unwrap();
            let Keys(keys) = Keys::read(file.path()).unwrap();
            assert_eq!(keys.iter().map(|key| *key.0).collect::<Vec<_>>(), [[1; 32], [2; 32]]);
        }
    }
}
