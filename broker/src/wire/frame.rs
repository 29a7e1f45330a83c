//! Encoding and decoding of whole frames.

use bytes::{Buf, BufMut, Bytes};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiVersionsResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use super::bounded::{BoundedBytes, Layout, decode_bounded};
use super::{ApiKey, ErrorCode, Request, Response, capacity, versions};

/// The request header version of flexible messages, whose requests and responses encode lengths as varints
/// (KIP-482).
const FLEXIBLE_HEADER: i16 = 2;

/// An error in encoding or decoding a frame. A connection that delivers an invalid frame is closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The length prefix does not match the bytes.
    #[error("frame length {announced} does not match its {actual} bytes")]
    Length { announced: i64, actual: usize },
    /// The API key is unknown or not supported.
    #[error("unknown API key {0}")]
    UnknownApi(i16),
    /// The API version is outside the supported range (KIP-35).
    #[error("unsupported version {version} of {api_key:?}")]
    UnsupportedVersion { api_key: ApiKey, version: i16, correlation_id: i32 },
    /// Header or body could not be read.
    #[error("malformed message: {0}")]
    Malformed(String),
    /// A message holds a field that its version cannot carry.
    #[error("message cannot be encoded in this API version: {0}")]
    Unencodable(String),
}

/// A decoded request header.
#[derive(Debug, Clone, PartialEq)]
pub struct RequestHead {
    /// The request's API key.
    pub api_key: ApiKey,
    /// The request's API version.
    pub api_version: i16,
    /// The correlation id, which the client chooses and the response repeats.
    pub correlation_id: i32,
    /// The `client.id`.
    pub client_id: Option<StrBytes>,
}

fn strip_length(mut frame: Bytes) -> Result<Bytes, WireError> {
    let actual = frame.len();
    if actual < 4 {
        return Err(WireError::Length { announced: -1, actual });
    }
    let announced = i64::from(frame.get_i32());
    if announced != frame.len() as i64 {
        return Err(WireError::Length { announced, actual: frame.len() });
    }
    Ok(frame)
}

fn layout(api_key: ApiKey, version: i16) -> Layout {
    let is_flexible = api_key.request_header_version(version) >= FLEXIBLE_HEADER;
    if is_flexible { Layout::Flexible } else { Layout::Plain }
}

/// Decodes a message body with `decode`, without trusting its lengths.
fn take_body<M>(
    api_key: ApiKey,
    version: i16,
    body: Bytes,
    decode: fn(ApiKey, i16, &mut BoundedBytes) -> Result<M, WireError>,
) -> Result<M, WireError> {
    Ok(decode_bounded(body, layout(api_key, version), |body| decode(api_key, version, body))?.0)
}

/// Decodes a request frame. Records and strings in the result are slices of `frame`. Trailing bytes after the
/// message are ignored, as in Kafka: librdkafka sends some with Metadata.
///
/// # Errors
///
/// See [`WireError`].
pub fn decode_request(frame: Bytes) -> Result<(RequestHead, Request), WireError> {
    let mut body = strip_length(frame)?;
    if body.len() < 8 {
        return Err(WireError::Malformed("truncated request header".into()));
    }
    let key = i16::from_be_bytes([body[0], body[1]]);
    let version = i16::from_be_bytes([body[2], body[3]]);
    let correlation_id = i32::from_be_bytes([body[4], body[5], body[6], body[7]]);
    let api_key = ApiKey::from_code(key).ok_or(WireError::UnknownApi(key))?;
    let (min, max) = versions(api_key);
    if version < min || version > max {
        return Err(WireError::UnsupportedVersion { api_key, version, correlation_id });
    }
    let header = RequestHeader::decode(&mut body, api_key.request_header_version(version))
        .map_err(|e| WireError::Malformed(e.to_string()))?;
    let request = take_body(api_key, version, body, Request::decode)?;
    let head = RequestHead { api_key, api_version: version, correlation_id, client_id: header.client_id };
    Ok((head, request))
}

/// Encodes a request frame.
///
/// # Errors
///
/// `Unencodable` if a field that is set does not exist in `version`.
pub fn encode_request(
    request: &Request,
    version: i16,
    correlation_id: i32,
    client_id: &StrBytes,
) -> Result<Bytes, WireError> {
    let api_key = request.api_key();
    let header = RequestHeader::default()
        .with_request_api_key(api_key as i16)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(client_id.clone()));
    let mut out = Vec::with_capacity(capacity::of_request(request, version) + 64);
    out.put_i32(0);
    header
        .encode(&mut out, api_key.request_header_version(version))
        .map_err(|e| WireError::Unencodable(e.to_string()))?;
    request.encode(version, &mut out)?;
    Ok(seal(out))
}

/// Starts a response frame with its header, and reserves `size` bytes for the body.
fn response_head(
    api_key: ApiKey,
    version: i16,
    correlation_id: i32,
    size: usize,
) -> Result<Vec<u8>, WireError> {
    let mut out = Vec::with_capacity(size + 16);
    out.put_i32(0);
    ResponseHeader::default()
        .with_correlation_id(correlation_id)
        .encode(&mut out, api_key.response_header_version(version))
        .map_err(|e| WireError::Unencodable(e.to_string()))?;
    Ok(out)
}

/// Encodes a response frame.
///
/// # Errors
///
/// `Unencodable` if a field that is set does not exist in `version`.
pub fn encode_response(response: &Response, version: i16, correlation_id: i32) -> Result<Bytes, WireError> {
    let mut out =
        response_head(response.api_key(), version, correlation_id, capacity::of_response(response, version))?;
    response.encode(version, &mut out)?;
    Ok(seal(out))
}

/// Encodes a response without its header, so that the bytes can be reused for identical requests.
///
/// # Errors
///
/// As for [`encode_response`].
pub fn encode_body(response: &Response, version: i16) -> Result<Bytes, WireError> {
    let mut out = Vec::with_capacity(capacity::of_response(response, version));
    response.encode(version, &mut out)?;
    Ok(out.into())
}

/// Builds a response frame around a body from [`encode_body`].
///
/// # Errors
///
/// As for [`encode_response`].
pub fn frame_body(
    api_key: ApiKey,
    version: i16,
    correlation_id: i32,
    body: &[u8],
) -> Result<Bytes, WireError> {
    let mut out = response_head(api_key, version, correlation_id, body.len())?;
    out.put_slice(body);
    Ok(seal(out))
}

/// Decodes a response frame, given the API key and version of the request. Returns the correlation id and the
/// message.
pub fn decode_response(api_key: ApiKey, version: i16, frame: Bytes) -> Result<(i32, Response), WireError> {
    let mut body = strip_length(frame)?;
    let header = ResponseHeader::decode(&mut body, api_key.response_header_version(version))
        .map_err(|e| WireError::Malformed(e.to_string()))?;
    Ok((header.correlation_id, take_body(api_key, version, body, Response::decode)?))
}

/// Encodes the response to an ApiVersions request of an unsupported version (KIP-511): UNSUPPORTED_VERSION
/// (35) in the v0 layout, which any client can read, with the supported versions of ApiVersions so that the
/// client can retry.
pub fn unsupported_version_response(correlation_id: i32) -> Result<Bytes, WireError> {
    let key = ApiKey::ApiVersions as i16;
    let (min, max) = versions(ApiKey::ApiVersions);
    let supported = ApiVersion::default().with_api_key(key).with_min_version(min).with_max_version(max);
    let body = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UnsupportedVersion.code())
        .with_api_keys(vec![supported]);
    encode_response(&body.into(), 0, correlation_id)
}

fn seal(mut out: Vec<u8>) -> Bytes {
    let length = (out.len() - 4) as u32;
    out[..4].copy_from_slice(&length.to_be_bytes());
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::MetadataRequest;

    fn client() -> StrBytes {
        StrBytes::from_static_str("test")
    }

    #[test]
    fn a_request_round_trips_in_every_version() {
        let (min, max) = versions(ApiKey::Metadata);
        for version in min..=max {
            let request: Request = MetadataRequest::default().into();
            let frame = encode_request(&request, version, 7, &client()).unwrap();
            let (head, decoded) = decode_request(frame).unwrap();
            assert_eq!((head.api_key, head.api_version, head.correlation_id), (ApiKey::Metadata, version, 7));
            assert_eq!(decoded.api_key(), ApiKey::Metadata);
        }
    }

    #[test]
    fn a_pre_encoded_body_gives_the_same_frame() {
        let response: Response = ApiVersionsResponse::default().with_throttle_time_ms(5).into();
        for version in [0, 3] {
            let body = encode_body(&response, version).unwrap();
            let frame = frame_body(ApiKey::ApiVersions, version, 7, &body).unwrap();
            assert_eq!(frame, encode_response(&response, version, 7).unwrap());
        }
    }

    #[test]
    fn no_prefix_of_a_frame_panics() {
        let frame = encode_request(&MetadataRequest::default().into(), 9, 1, &client()).unwrap();
        for prefix_len in 0..frame.len() {
            assert!(decode_request(frame.slice(..prefix_len)).is_err(), "cut at {prefix_len}");
            let mut bytes = frame[..prefix_len].to_vec();
            if prefix_len >= 4 {
                let length = (prefix_len - 4) as u32;
                bytes[..4].copy_from_slice(&length.to_be_bytes());
            }
            assert!(decode_request(bytes.into()).is_err(), "relabelled cut at {prefix_len}");
        }
    }

    /// Without the bound, decoding this would allocate hundreds of gigabytes and abort the process.
    #[test]
    fn a_false_array_count_is_malformed_and_allocates_nothing() {
        for version in [4, 9] {
            let frame = encode_request(&MetadataRequest::default().into(), version, 1, &client()).unwrap();
            // The array is the first field; 4 bytes and a flag follow its start in both layouts.
            let at = frame.len() - 5;
            let mut bytes = frame[..at].to_vec();
            match version {
                4 => bytes.put_i32(i32::MAX),
                _ => bytes.put_slice(&[0xff, 0xff, 0xff, 0xff, 0x0f]),
            }
            bytes.put_slice(&frame[at + if version == 4 { 4 } else { 1 }..]);
            let result = decode_request(seal(bytes));
            assert!(matches!(result, Err(WireError::Malformed(_))), "v{version}: {result:?}");
        }
    }

    #[test]
    fn large_numbers_that_are_not_lengths_round_trip_in_every_layout() {
        use kafka_protocol::messages::FetchRequest;
        let (min, max) = versions(ApiKey::Fetch);
        for version in min..=max {
            let request = FetchRequest::default().with_max_bytes(i32::MAX).with_max_wait_ms(1 << 20);
            let frame = encode_request(&request.clone().into(), version, 7, &client()).unwrap();
            let (_, Request::Fetch(decoded)) = decode_request(frame).unwrap() else { panic!("Fetch") };
            assert_eq!((decoded.max_bytes, decoded.max_wait_ms), (i32::MAX, 1 << 20), "v{version}");
        }
    }

    #[test]
    fn an_unsupported_version_has_its_own_error() {
        let frame = encode_request(&MetadataRequest::default().into(), 9, 3, &client()).unwrap();
        let mut bytes = frame.to_vec();
        bytes[6..8].copy_from_slice(&99i16.to_be_bytes());
        assert_eq!(
            decode_request(bytes.into()),
            Err(WireError::UnsupportedVersion { api_key: ApiKey::Metadata, version: 99, correlation_id: 3 })
        );
    }
}
