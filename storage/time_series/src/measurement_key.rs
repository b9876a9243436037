//! The row key of a time series measurement.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | the series: a hash of the meta field's value at insertion |
//! | 8 | the time, big-endian with the sign bit inverted |
//! | 8 | the insertion timestamp, big-endian, which makes the key unique |
//!
//! The series only clusters rows. An update of the meta field does not move a row, and hashes can
//! collide, so a query must never infer a row's meta value from its key. The time is exact, because
//! updates cannot change it.

/// The fields of a measurement's row key, in sort order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MeasurementKey {
    pub series: u32,
    /// Milliseconds since the Unix epoch.
    pub time: i64,
    pub inserted_at: u64,
}

impl MeasurementKey {
    pub const BYTES: usize = 20;
    /// The length of the part of a key that follows the series.
    pub const SUFFIX_BYTES: usize = 16;

    pub fn encode(self) -> Vec<u8> {
        let time = (self.time ^ i64::MIN).to_be_bytes();
        [&self.series.to_be_bytes()[..], &time, &self.inserted_at.to_be_bytes()].concat()
    }

    #[inline]
    pub fn decode(key: &[u8]) -> Option<MeasurementKey> {
        let (series, rest) = key.split_first_chunk()?;
        let (time, inserted_at) = rest.split_first_chunk()?;
        Some(MeasurementKey {
            series: u32::from_be_bytes(*series),
            time: i64::from_be_bytes(*time) ^ i64::MIN,
            inserted_at: u64::from_be_bytes(inserted_at.try_into().ok()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::MeasurementKey;

    #[test]
    fn keys_sort_by_series_then_time() {
        let fields = [(1, i64::MIN, 9), (1, -1, 8), (1, 0, 1), (1, 0, 2), (1, 256, 0), (2, -5, 0)];
        let keys =
            fields.map(|(series, time, inserted_at)| MeasurementKey { series, time, inserted_at });
        assert!(keys.map(MeasurementKey::encode).is_sorted());
        for key in keys {
            assert_eq!(key.encode().len(), MeasurementKey::BYTES);
            assert_eq!(MeasurementKey::decode(&key.encode()), Some(key));
        }
        assert_eq!(MeasurementKey::decode(&[0; 21]), None);
    }
}
