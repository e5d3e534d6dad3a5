//! Compresses snapshots, and decompresses the formats of etcd-backup-restore, which the suffix of a
//! name selects.

use std::io::{self, Write as _};

use flate2::write::{GzDecoder, ZlibDecoder};
use flate2::{Compress, Compression, Crc, FlushCompress};

/// How strongly backups are compressed. Higher levels take several times the CPU, on a member's
/// node.
pub(super) const LEVEL: Compression = Compression::fast();

/// The last bytes of a sync flush, which ends at a byte boundary without ending the stream.
const SYNC_FLUSH_END: [u8; 4] = [0, 0, 0xff, 0xff];

/// A piece of a gzip file that was compressed on its own, so that several cores can work on one
/// file.
#[derive(Debug)]
pub(super) struct Block {
    bytes: Vec<u8>,
    checksum: Crc,
}

impl Block {
    pub(super) fn compress(plain: &[u8]) -> io::Result<Self> {
        // With room for more than deflate ever needs, one call is enough. A flush that runs out of
        // room stays incomplete.
        let mut bytes = Vec::with_capacity(plain.len() + plain.len() / 8 + 1024);
        let has_zlib_header = false;
        let mut deflate = Compress::new(LEVEL, has_zlib_header);
        deflate.compress_vec(plain, &mut bytes, FlushCompress::Sync)?;

        let is_whole = deflate.total_in() == plain.len() as u64 && bytes.len() < bytes.capacity();
        if !is_whole || !bytes.ends_with(&SYNC_FLUSH_END) {
            return Err(io::Error::other("a block isn't compressed completely"));
        }

        let mut checksum = Crc::new();
        checksum.update(plain);
        Ok(Self { bytes, checksum })
    }
}

/// Joins blocks to a single gzip stream, since not every reader takes concatenated streams. Holds
/// the checksum of the blocks so far.
#[derive(Debug, Default)]
pub(super) struct Gzip(Crc);

impl Gzip {
    /// The start of the file: deflate, without a name or a time.
    pub(super) const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

    /// Returns what the next block adds to the file.
    pub(super) fn add(&mut self, block: Block) -> Vec<u8> {
        self.0.combine(&block.checksum);
        block.bytes
    }

    /// Returns the end of the file: an empty last block, the checksum and the length.
    pub(super) fn finish(self) -> Vec<u8> {
        [&[3, 0][..], &self.0.sum().to_le_bytes(), &self.0.amount().to_le_bytes()].concat()
    }
}

/// Decompresses an object piece by piece.
#[derive(Debug)]
pub(crate) enum Decoder {
    Gzip(GzDecoder<Vec<u8>>),
    Zlib(ZlibDecoder<Vec<u8>>),
    Plain,
}

impl Decoder {
    /// Creates the decoder for an object.
    pub(crate) fn of(name: &str) -> Self {
        // etcd-backup-restore appends `.final` to the last snapshot before a cluster is relocated.
        match name.trim_end_matches(".final").rsplit_once('.') {
            Some((_, "gz")) => Self::Gzip(GzDecoder::new(Vec::new())),
            Some((_, "zlib")) => Self::Zlib(ZlibDecoder::new(Vec::new())),
            _ => Self::Plain,
        }
    }

    /// Returns what a piece adds.
    pub(crate) fn decode(&mut self, piece: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Gzip(decoder) => {
                decoder.write_all(piece)?;
                Ok(std::mem::take(decoder.get_mut()))
            }
            Self::Zlib(decoder) => {
                decoder.write_all(piece)?;
                Ok(std::mem::take(decoder.get_mut()))
            }
            Self::Plain => Ok(piece.to_vec()),
        }
    }

    /// Returns the rest. Fails if the end is missing.
    pub(crate) fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Self::Gzip(decoder) => decoder.finish(),
            Self::Zlib(decoder) => decoder.finish(),
            Self::Plain => Ok(Vec::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    #[test]
    fn blocks_make_one_gzip_file() {
        let mut random = fastrand::Rng::with_seed(7);
        let mut plain = "some text, ".repeat(90_000).into_bytes();
        plain.extend(std::iter::repeat_with(|| random.u8(..)).take(1_500_000));
        let (mut gzip, mut file) = (Gzip::default(), Gzip::HEADER.to_vec());

        for block in plain.chunks(1 << 19).chain([&[][..]]) {
            file.extend(gzip.add(Block::compress(block).unwrap()));
        }

        file.extend(gzip.finish());
        let mut decoder = Decoder::of("v2/Full-1.gz");
        assert!([decoder.decode(&file).unwrap(), decoder.finish().unwrap()].concat() == plain);
        assert!(file.len() < 1_600_000);
    }

    #[test]
    fn compression_is_known_from_the_name() {
        let text = b"some text, some text, some text";
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text).unwrap();
        zlib.write_all(text).unwrap();

        for (name, bytes) in [
            ("v2/Full-1.gz", gzip.finish().unwrap()),
            ("v2/Full-1.zlib.final", zlib.finish().unwrap()),
            ("v2/Full-1", text.to_vec()),
        ] {
            let mut decoder = Decoder::of(name);
            let pieces: Vec<u8> =
                bytes.chunks(3).flat_map(|piece| decoder.decode(piece).unwrap()).collect();
            assert_eq!([pieces, decoder.finish().unwrap()].concat(), text, "{name}");
        }
    }
}
