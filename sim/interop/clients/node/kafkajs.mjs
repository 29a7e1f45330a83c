// kafkajs.

import kafkajs from 'kafkajs'
import { A_MOMENT, CODECS, LARGEST_VALUE, SERVERS, STORM, converse, expect, numbers, refused, until, weather } from './common.mjs'

const { CompressionCodecs, CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = kafkajs
process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
for (const [name, [compress, decompress]] of Object.entries(CODECS)) {
  const type = { snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4, zstd: CompressionTypes.ZSTD }[name]
  CompressionCodecs[type] = () => ({
    compress: async encoder => compress(encoder.buffer),
    decompress: async buffer => decompress(buffer)
  })
}

const kafka = new Kafka({ brokers: SERVERS, logLevel: logLevel.NOTHING, retry: { retries: 30, maxRetryTime: 1000 } })

/** Makes a topic and returns its name. */
async function created(operator, topic, numPartitions = 1) {
  expect('made', true, await operator.createTopics({ topics: [{ topic, numPartitions, replicationFactor: 3 }] }))
  return topic
}

/** Writes messages to partition 0 as one batch. */
async function write(topic, messages, { acks = -1, compression, ...config } = {}) {
  const producer = kafka.producer(config)
  await producer.connect()
  const place = { partition: 0 }
  const told = await producer.send({ topic, acks, compression, messages: messages.map(m => ({ ...place, ...m })) })
  await producer.disconnect()
  return told
}

/** The next messages of partition 0 from an offset on. */
async function read(topic, count, offset = '0') {
  const consumer = kafka.consumer({ groupId: `${topic} from ${offset}`, maxWaitTimeInMs: 50 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const messages = []
  await new Promise(done => {
    const eachMessage = async ({ message }) => messages.push(message) === count && done()
    consumer.run({ eachMessage })
    consumer.seek({ topic, partition: 0, offset })
  })
  await consumer.disconnect()
  return messages.slice(0, count)
}

const values = messages => messages.map(message => message.value?.toString() ?? null)

async function topics(operator) {
  const topic = await created(operator, 'kafkajs-topics', 2)
  expect('made again', false, await operator.createTopics({ topics: [{ topic }] }))
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
  const configEntries = [{ name: 'retention.ms', value: '7000' }]
  await operator.alterConfigs({ resources: [{ ...resource, configEntries }] })
  const configs = { resources: [{ ...resource, configNames: ['retention.ms'] }] }
  await until('retention.ms', '7000', async () => (await operator.describeConfigs(configs)).resources[0].configEntries[0].configValue)
  await operator.createPartitions({ topicPartitions: [{ topic, count: 5 }] })
  const described = async () => (await operator.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions
  await until('replicas', [3, 3, 3, 3, 3], async () => (await described()).map(partition => partition.isr.length))
  await operator.deleteTopics({ topics: [topic] })
  await until('is there', false, async () => (await operator.listTopics()).includes(topic))
}

async function acks(operator) {
  const topic = await created(operator, 'kafkajs-acks')
  const expected = numbers(0, 400)
  const part = from => expected.slice(from, from + 100).map(value => ({ value }))
  // acks=0 comes second: a leader that does not know its new topic yet drops such records silently.
  await write(topic, part(0), { acks: 1 })
  await write(topic, part(100), { acks: 0 })
  await until('end after acks=0', '200', async () => (await operator.fetchTopicOffsets(topic))[0].high)
  await write(topic, part(200), { acks: -1 })
  const [told] = await write(topic, part(300), { idempotent: true })
  expect('offset returned to the idempotent producer', '300', told.baseOffset)
  expect('values', expected, values(await read(topic, 400)))
}

async function compressions(operator) {
  const topic = await created(operator, 'kafkajs-compressions')
  const expected = []
  for (const [name, compression] of Object.entries(CompressionTypes)) {
    const own = numbers(0, 50).map(number => `${name} ${number}`.repeat(20))
    await write(topic, own.map(value => ({ value })), { compression })
    expected.push(...own)
  }
  expect('values', expected, values(await read(topic, expected.length)))
}

async function contents(operator) {
  const topic = await created(operator, 'kafkajs-contents')
  await write(topic, [
    { key: 'k', value: 'v', headers: { same: ['1', '2'], empty: '' }, timestamp: `${A_MOMENT}` },
    { key: 'k', value: null, timestamp: `${A_MOMENT + 1}` },
    { key: null, value: '', timestamp: `${A_MOMENT + 2}` }
  ])
  const text = bytes => bytes?.toString() ?? null
  const headers = given => Object.entries(given).map(([name, value]) => [name, [value].flat().map(text)])
  const came = (await read(topic, 3)).map(m => [text(m.key), text(m.value), headers(m.headers), m.timestamp])
  const first = [['same', ['1', '2']], ['empty', ['']]]
  const expected = [['k', 'v', first], ['k', null, []], [null, '', []]]
  expect('records', expected.map((record, place) => [...record, `${A_MOMENT + place}`]), came)
}

/** One batch of 100 records, a second apart. */
async function places(operator) {
  const topic = await created(operator, 'kafkajs-places')
  await write(topic, numbers(0, 100).map(value => ({ value, timestamp: `${A_MOMENT + value * 1000}` })))
  expect('from the middle of the batch', ['57', '58'], values(await read(topic, 2, '57')))
  expect('from the beginning', ['0'], values(await read(topic, 1, '-2')))
  const at = async time => (await operator.fetchTopicOffsetsByTimestamp(topic, time))[0].offset
  expect('offset of a moment', '42', await at(A_MOMENT + 41_001))
  expect('offset of the future, which is the end', '100', await at(A_MOMENT + 1_000_000))
}

async function sizes(operator) {
  const topic = await created(operator, 'kafkajs-sizes')
  await write(topic, [{ value: 'x'.repeat(LARGEST_VALUE) }])
  const larger = () => write(topic, [{ value: 'x'.repeat(LARGEST_VALUE + 1) }])
  await refused('one byte more', 'MESSAGE_TOO_LARGE', larger, error => error.cause?.type ?? error.type)
  expect('sizes', [LARGEST_VALUE], (await read(topic, 1)).map(message => message.value.length))
}

/** Two members share four partitions; when one leaves the other has them all. */
async function share(operator) {
  const topic = await created(operator, 'kafkajs-roundrobin', 4)
  const shares = [0, 0]
  const join = async place => {
    const consumer = kafka.consumer({ groupId: topic, heartbeatInterval: 200, maxWaitTimeInMs: 50 })
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => (shares[place] = payload.memberAssignment[topic]?.length ?? 0))
    await consumer.connect()
    await consumer.subscribe({ topic })
    await consumer.run({ eachMessage: async () => {} })
    return consumer
  }
  const members = [await join(0), await join(1)]
  await until('partitions of the two members', [2, 2], () => shares)
  await members[1].disconnect()
  await until('partitions of the one that is left', 4, () => shares[0])
  await members[0].disconnect()
}

async function offsets(operator) {
  const topic = await created(operator, 'kafkajs-offsets')
  await write(topic, numbers(0, 10).map(value => ({ value })))
  const join = async seen => {
    const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 50 })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const first = new Promise(told => consumer.run({ autoCommit: false, eachMessage: async ({ message }) => told(message.value.toString()) }))
    return [consumer, await first]
  }
  const [consumer] = await join()
  await consumer.commitOffsets([{ topic, partition: 0, offset: '4', metadata: 'four are done' }])
  const [{ partitions }] = await operator.fetchOffsets({ groupId: topic, topics: [topic] })
  expect('committed', [{ partition: 0, offset: '4', metadata: 'four are done' }], partitions)
  const end = (await operator.fetchTopicOffsets(topic))[0].high
  expect('lag', 6, end - partitions[0].offset)
  const group = async () => (await operator.describeGroups([topic])).groups[0]
  expect('group', ['Stable', 1], [(await group()).state, (await group()).members.length])
  const listed = async () => (await operator.listGroups()).groups.some(({ groupId }) => groupId === topic)
  expect('is listed', true, await listed())
  const remove = () => operator.deleteGroups([topic])
  await refused('deletion of a group with members', 'NON_EMPTY_GROUP', remove, error => error.groups[0].error.type)
  await consumer.disconnect()
  const [resumed, first] = await join()
  expect('first value after the commit', '4', first)
  await resumed.disconnect()
  await remove()
  expect('is listed after deletion', false, await listed())
}

async function deletedRecords(operator) {
  const topic = await created(operator, 'kafkajs-deleted')
  await write(topic, numbers(0, 10).map(value => ({ value })))
  expect('end', '10', (await operator.fetchTopicOffsets(topic))[0].high)
  await operator.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '7' }] })
  expect('beginning', '7', (await operator.fetchTopicOffsets(topic))[0].low)
  expect('what is left', ['7', '8', '9'], values(await read(topic, 3, '-2')))
}

/** A member of the group `topic`: see `weather`. */
const member = topic => async each => {
  const consumer = kafka.consumer({ groupId: topic, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 50 })
  // kafkajs does not ask for metadata again if the broker that it asked crashes meanwhile.
  const subscribe = () => consumer.connect().then(() => consumer.subscribe({ topic, fromBeginning: true }))
  await until('is subscribed', true, () => subscribe().then(() => true, error => (error.retriable ? false : Promise.reject(error))))
  const next = {}
  let isDone = false
  const eachMessage = async ({ partition, message: { offset, value } }) => {
    if (isDone) return
    next[partition] = Number(offset) + 1
    isDone = each(partition, Number(offset), value.toString())
  }
  await consumer.run({ autoCommit: false, eachMessage })
  await until('is done', true, () => isDone || (isDone = each()))
  const offsets = Object.entries(next).map(([number, offset]) => ({ topic, partition: Number(number), offset: `${offset}` }))
  // While a consumer restarts after an error, `commitOffsets` sends nothing and succeeds: only the coordinator's answer counts.
  let isCommitted = offsets.length === 0
  consumer.on(consumer.events.COMMIT_OFFSETS, () => (isCommitted = true))
  await until('is committed', true, () => consumer.commitOffsets(offsets).then(() => isCommitted, () => false))
  await consumer.disconnect()
  return next
}

async function storm(operator) {
  const topic = await created(operator, 'kafkajs-storm', 3)
  // kafkajs does not retry InitProducerId after a disconnect, so the producer connects before the faults can begin.
  const producer = kafka.producer({ idempotent: true })
  await producer.connect()
  await write(STORM, [{ value: 'kafkajs is here' }])
  const partitions = async () => (await operator.fetchTopicMetadata({ topics: [STORM] })).topics[0].partitions.length
  await weather(partitions, messages => producer.send({ topic, messages }), member(topic))
  await producer.disconnect()
}

const FAULT_FREE = [
  ['topics are created, altered, extended, deleted', topics],
  ['acks=0, 1, all and idempotent', acks],
  ['none, gzip, snappy, lz4, zstd', compressions],
  ['keys, nulls, repeated headers, timestamps', contents],
  ['middle of a batch, begin, time', places],
  ['the largest record, and one that is larger', sizes],
  ['roundrobin', share],
  ['commits, lag, groups are described, deleted', offsets],
  ['records are deleted', deletedRecords]
]

/** The conversation with an operator of its own: two at once confuse each other's metadata. */
const operated = ([what, conversation]) => [
  what,
  async () => {
    const operator = kafka.admin()
    await operator.connect()
    await conversation(operator)
    await operator.disconnect()
  }
]

await converse('kafkajs', FAULT_FREE.map(operated), [['writes and reads through the storm', storm]].map(operated))
