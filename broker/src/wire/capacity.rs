//! The number of bytes to reserve for encoding a message.
//!
//! Computing the exact size costs half as much as encoding. Most frames are of Produce and Fetch, so their
//! sizes are estimated. An estimate that is too low only costs a reallocation.

use bytes::Bytes;

use super::{Request, Response};

/// The fixed fields of a message, of a topic and of a partition, in bytes.
const MESSAGE: usize = 48;
const TOPIC: usize = 24;
const PARTITION: usize = 44;

fn estimate<T, P>(topics: &[T], partitions: fn(&T) -> &[P], records: fn(&P) -> Option<&Bytes>) -> usize {
    let partition = |data| PARTITION + records(data).map_or(0, Bytes::len);
    let topic = |topic| TOPIC + partitions(topic).iter().map(partition).sum::<usize>();
    MESSAGE + topics.iter().map(topic).sum::<usize>()
}

/// Returns the capacity for the body of a request.
pub(super) fn of_request(request: &Request, version: i16) -> usize {
    match request {
        Request::Produce(all) => {
            estimate(&all.topic_data, |topic| &topic.partition_data, |partition| partition.records.as_ref())
        }
        Request::Fetch(all) => estimate(&all.topics, |topic| &topic.partitions, |_| None),
        other => other.size(version),
    }
}

/// Returns the capacity for the body of a response.
pub(super) fn of_response(response: &Response, version: i16) -> usize {
    match response {
        Response::Produce(all) => estimate(&all.responses, |topic| &topic.partition_responses, |_| None),
        Response::Fetch(all) => {
            estimate(&all.responses, |topic| &topic.partitions, |partition| partition.records.as_ref())
        }
        other => other.size(version),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::messages::FetchResponse;
    use crate::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    #[test]
    fn the_estimate_of_a_fetch_response_is_slightly_above_its_size() {
        let partition = PartitionData::default().with_records(Some(vec![0; 100_000].into()));
        let topic = FetchableTopicResponse::default().with_partitions(vec![partition; 10]);
        let response = Response::from(FetchResponse::default().with_responses(vec![topic; 3]));
        let size = response.size(17);
        let capacity = of_response(&response, 17);
        assert!((size..size + 300).contains(&capacity), "{capacity} bytes are reserved for {size}");
    }
}
