// @platformatic/kafka.

import { once } from 'node:events'
import { Admin, ConfigResourceTypes, Consumer, Producer } from '@platformatic/kafka'
import { A_MOMENT, CODECS, LARGEST_VALUE, SERVERS, STORM, converse, expect, numbers, refused, until, weather } from './common.mjs'

const COMMON = { clientId: 'platformatic', bootstrapBrokers: SERVERS, retries: 200, retryDelay: 100, maxWaitTime: 50 }
const operator = new Admin(COMMON)
const bytes = text => (text === null ? undefined : Buffer.from(text))
const text = bytes => bytes?.toString() ?? null
const values = messages => messages.map(message => text(message.value))

/** Messages as the client wants them. */
const to = (topic, messages) => messages.map(m => ({ ...m, topic, key: bytes(m.key ?? null), value: bytes(m.value) }))

/** Makes a topic and returns its name. */
async function created(topic, partitions = 1) {
  await operator.createTopics({ topics: [topic], partitions, replicas: 3 })
  return topic
}

/** Writes messages to partition 0 as one batch, and returns its offset. */
async function write(topic, messages, options = {}) {
  const producer = new Producer(COMMON)
  const inPartition = to(topic, messages).map(message => ({ ...message, partition: 0 }))
  const { offsets } = await producer.send({ messages: inPartition, acks: -1, ...options })
  await producer.close()
  return offsets?.[0].offset
}

/** The next messages of partition 0 from an offset on. */
async function read(topic, count, offset = 0) {
  const consumer = new Consumer({ ...COMMON, groupId: `${topic}-from-${offset}` })
  const offsets = [{ topic, partition: 0, offset: BigInt(offset) }]
  const messages = await take(await consumer.consume({ topics: [topic], mode: 'manual', offsets }), count)
  await consumer.close()
  return messages
}

/** The next messages of a stream, which then ends. */
async function take(stream, count) {
  const messages = []
  for await (const message of stream) {
    if (messages.push(message) === count) break
  }
  return messages
}

/** The offset of partition 0 that belongs to a time, in milliseconds since 1970 or one of Kafka's signs. */
async function offsetAt(topic, time) {
  const partitions = [{ partitionIndex: 0, timestamp: BigInt(time) }]
  return (await operator.listOffsets({ topics: [{ name: topic, partitions }] }))[0].partitions[0].offset
}
const [END, BEGINNING] = [-1, -2]

const reason = error => (error.errors ? reason(error.errors[0]) : error.apiId)

async function topics() {
  const topic = await created('platformatic-topics', 2)
  await refused('a second topic of that name', 'TOPIC_ALREADY_EXISTS', () => created(topic), reason)
  const resource = { resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }
  const change = { name: 'retention.ms', configOperation: 0, value: '7000' }
  await operator.incrementalAlterConfigs({ resources: [{ ...resource, configs: [change] }] })
  const described = () => operator.describeConfigs({ resources: [{ ...resource, configurationKeys: ['retention.ms'] }] })
  await until('retention.ms', '7000', async () => (await described())[0].configs[0].value)
  await operator.createPartitions({ topics: [{ name: topic, count: 5 }] })
  const metadata = () => operator.metadata({ topics: [topic], forceUpdate: true })
  const replicas = async () => (await metadata()).topics.get(topic).partitions.map(({ isr }) => isr.length)
  await until('replicas', [3, 3, 3, 3, 3], replicas)
  await operator.deleteTopics({ topics: [topic] })
  await until('is there', false, async () => (await operator.listTopics()).includes(topic))
}

async function acks() {
  const topic = await created('platformatic-acks')
  const expected = numbers(0, 400)
  const part = from => expected.slice(from, from + 100).map(value => ({ value }))
  // acks=0 comes second: a leader that does not know its new topic yet drops such records silently.
  await write(topic, part(0), { acks: 1 })
  await write(topic, part(100), { acks: 0 })
  await until('end after acks=0', 200n, () => offsetAt(topic, END))
  await write(topic, part(200))
  expect('offset returned to the idempotent producer', 300n, await write(topic, part(300), { idempotent: true }))
  expect('values', expected, values(await read(topic, 400)))
}

async function compressions() {
  const topic = await created('platformatic-compressions')
  const expected = []
  for (const compression of ['none', 'gzip', ...Object.keys(CODECS)]) {
    const own = numbers(0, 50).map(number => `${compression} ${number}`.repeat(20))
    await write(topic, own.map(value => ({ value })), { compression })
    expected.push(...own)
  }
  expect('values', expected, values(await read(topic, expected.length)))
}

async function contents() {
  const topic = await created('platformatic-contents')
  const headers = [['same', '1'], ['same', '2'], ['empty', '']]
  const timestamps = [0n, 1n, 2n].map(later => BigInt(A_MOMENT) + later)
  await write(topic, [
    { key: 'k', value: 'v', headers: new Map(headers.map(header => header.map(bytes))), timestamp: timestamps[0] },
    { key: 'k', value: null, timestamp: timestamps[1] },
    { key: null, value: '', timestamp: timestamps[2] }
  ])
  const came = (await read(topic, 3)).map(m => [text(m.key), text(m.value), m.headerEntries.map(h => h.map(text)), m.timestamp])
  const expected = [['k', 'v', headers], ['k', null, []], [null, '', []]]
  expect('records', expected.map((record, place) => [...record, timestamps[place]]), came)
}

/** One batch of 100 records, a second apart. */
async function places() {
  const topic = await created('platformatic-places')
  await write(topic, numbers(0, 100).map(value => ({ value, timestamp: BigInt(A_MOMENT + value * 1000) })))
  expect('from the middle of the batch', ['57', '58'], values(await read(topic, 2, 57)))
  expect('offset of a moment', 42n, await offsetAt(topic, A_MOMENT + 41_001))
  expect('offset of the future', -1n, await offsetAt(topic, A_MOMENT + 1_000_000))
  const consumer = new Consumer({ ...COMMON, groupId: topic })
  const fromBeginning = await consumer.consume({ topics: [topic], mode: 'earliest' })
  expect('from the beginning', ['0'], values(await take(fromBeginning, 1)))
  const fromEnd = await consumer.consume({ topics: [topic], mode: 'latest' })
  await once(fromEnd, 'offsets')
  await write(topic, [{ value: 'new' }])
  expect('from the end', ['new'], values(await take(fromEnd, 1)))
  await consumer.close()
}

async function sizes() {
  const topic = await created('platformatic-sizes')
  await write(topic, [{ value: 'x'.repeat(LARGEST_VALUE) }])
  const larger = () => write(topic, [{ value: 'x'.repeat(LARGEST_VALUE + 1) }])
  await refused('one byte more', 'MESSAGE_TOO_LARGE', larger, reason)
  expect('sizes', [LARGEST_VALUE], (await read(topic, 1)).map(message => message.value.length))
}

/** Two members share four partitions; when one leaves the other has them all. */
async function share(topic, options) {
  await created(topic, 4)
  const join = async () => {
    const consumer = new Consumer({ ...COMMON, groupId: topic, ...options })
    const stream = await consumer.consume({ topics: [topic] })
    stream.resume()
    return consumer
  }
  const members = [await join(), await join()]
  const shares = () => members.map(({ assignments }) => (assignments ?? []).flatMap(({ partitions }) => partitions).length)
  await until('partitions of the two members', [2, 2], shares)
  await members.pop().close(true)
  await until('partitions of the one that is left', [4], shares)
  await members.pop().close(true)
}

async function offsets() {
  const topic = await created('platformatic-offsets')
  await write(topic, numbers(0, 10).map(value => ({ value })))
  const join = async () => {
    const consumer = new Consumer({ ...COMMON, groupId: topic, groupInstanceId: 'it', autocommit: false })
    return [consumer, await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })]
  }
  const [consumer, stream] = await join()
  await (await take(stream, 4))[3].commit()
  const committed = (await operator.listConsumerGroupOffsets({ groups: [topic] }))[0].topics[0].partitions[0].committedOffset
  expect('committed', 4n, committed)
  expect('lag', 6n, (await offsetAt(topic, END)) - committed)
  const group = async () => (await operator.describeGroups({ groups: [topic] })).get(topic)
  const { state, members } = await group()
  expect('group', ['Stable', 'it'], [state, [...members.values()][0].groupInstanceId])
  const listed = async () => (await operator.listGroups()).has(topic)
  expect('is listed', true, await listed())
  const remove = () => operator.deleteGroups({ groups: [topic] })
  await refused('deletion of a group with members', 'NON_EMPTY_GROUP', remove, reason)
  await consumer.close()
  const [resumed, rest] = await join()
  expect('first value after the commit', ['4'], values(await take(rest, 1)))
  await resumed.close()
  await remove()
  expect('is listed after deletion', false, await listed())
}

async function deletedRecords() {
  const topic = await created('platformatic-deleted')
  await write(topic, numbers(0, 10).map(value => ({ value })))
  const partitions = [{ partition: 0, offset: 7n }]
  const [deleted] = await operator.deleteRecords({ topics: [{ name: topic, partitions }] })
  expect('low watermark', 7n, deleted.partitions[0].lowWatermark)
  expect('beginning', 7n, await offsetAt(topic, BEGINNING))
  expect('what is left', ['7', '8', '9'], values(await read(topic, 3, 7)))
}

/** A member of the group `topic`: see `weather`. */
const member = (topic, options) => async each => {
  const consumer = new Consumer({ ...COMMON, groupId: topic, autocommit: false, ...options })
  const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
  const next = {}
  let isDone = false
  stream.on('data', ({ partition, offset, value, leaderEpoch }) => {
    if (isDone) return
    next[partition] = { topic, partition, offset: offset + 1n, leaderEpoch }
    isDone = each(partition, Number(offset), text(value))
  })
  // It gives up for good when a broker leaves its metadata ("Cannot find broker"): the next member goes on from where this one commits.
  stream.on('error', () => (isDone = true))
  await until('is done', true, () => isDone || (isDone = each()))
  await consumer.commit({ offsets: Object.values(next) })
  await consumer.close(true)
  return Object.fromEntries(Object.values(next).map(({ partition, offset }) => [partition, Number(offset)]))
}

async function storm() {
  const topic = await created('platformatic-storm', 3)
  await write(STORM, [{ value: 'platformatic is here' }])
  const producer = new Producer({ ...COMMON, idempotent: true })
  const partitions = async () => (await operator.metadata({ topics: [STORM], forceUpdate: true })).topics.get(STORM).partitionsCount
  const send = records => producer.send({ messages: to(topic, records) })
  await weather(partitions, send, member(topic, { sessionTimeout: 6000, rebalanceTimeout: 6000, heartbeatInterval: 500 }))
  await producer.close()
}

const classic = name => ({ heartbeatInterval: 200, protocols: [{ name, version: 1 }] })
const FAULT_FREE = [
  ['topics are created, altered, extended, deleted', topics],
  ['acks=0, 1, all and idempotent', acks],
  ['none, gzip, snappy, lz4, zstd', compressions],
  ['keys, nulls, repeated headers, timestamps', contents],
  ['middle of a batch, begin, end, time', places],
  ['the largest record, and one that is larger', sizes],
  ['roundrobin', () => share('platformatic-roundrobin', classic('roundrobin'))],
  ['cooperative-sticky', () => share('platformatic-sticky', classic('cooperative-sticky'))],
  ['KIP-848, uniform', () => share('platformatic-uniform', { groupProtocol: 'consumer' })],
  ['KIP-848, range', () => share('platformatic-range', { groupProtocol: 'consumer', groupRemoteAssignor: 'range' })],
  ['commits, lag, groups are described, deleted', offsets],
  ['records are deleted', deletedRecords]
]

await converse('platformatic', FAULT_FREE, [['writes and reads through the storm', storm]])
