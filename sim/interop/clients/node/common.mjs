// What the JavaScript clients share: how conversations are held, and what must be true of records.

import { isDeepStrictEqual } from 'node:util'
import { setTimeout as sleep } from 'node:timers/promises'
import zlib from 'node:zlib'
import { lz4Compress, lz4Decompress, snappyCompress, snappyDecompress } from '@platformatic/wasm-utils'

/** `bootstrap.servers` */
export const SERVERS = process.argv[2].split(',')
/** The topic by which clients and faults agree: see `storm.toml`. */
export const STORM = 'storm'
/** Milliseconds after which something has not happened. */
export const TIMEOUT = 60_000
/** Bytes, alone in a record alone in a batch, which then has Kafka's `max.message.bytes`: 1,048,588. */
export const LARGEST_VALUE = 1_048_516
/** Some time, in milliseconds since 1970. */
export const A_MOMENT = 1_600_000_000_000
/** Compression codecs, for clients that have none built in. */
export const CODECS = {
  snappy: [snappyCompress, snappyDecompress],
  lz4: [lz4Compress, lz4Decompress],
  zstd: [zlib.zstdCompressSync, zlib.zstdDecompressSync]
}
const KEYS = 7

const short = value => {
  const json = JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? `${part}n` : part)) ?? 'undefined'
  return json.length <= 300 ? json : `${json.slice(0, 300)}... (${json.length} characters)`
}

/** Fails with both sides unless they are equal. */
export function expect(what, expected, came) {
  if (!isDeepStrictEqual(expected, came)) {
    throw new Error(`${what}: expected ${short(expected)}, came ${short(came)}`)
  }
}

/** Asks until the answer is the expected one. */
export async function until(what, expected, ask) {
  const deadline = Date.now() + TIMEOUT
  for (let came; !isDeepStrictEqual((came = await ask()), expected); await sleep(20)) {
    if (Date.now() > deadline) expect(`${what}, after ${TIMEOUT} ms`, expected, came)
  }
}

/** The call must fail, for the expected reason. */
export async function refused(what, expected, call, reason) {
  let came
  try {
    came = `no refusal but ${short(await call())}`
  } catch (error) {
    came = reason(error)
  }
  expect(what, expected, came)
}

export const numbers = (from, to) => Array.from({ length: to - from }, (_, place) => `${from + place}`)

/** Every number below `count` is in the log once, and those of a key in their order. `read`: [partition, offset, value]. */
function expectKept(count, read) {
  const log = [...read.values()].sort(([p, o], [q, r]) => p - q || o - r).map(([, , value]) => Number(value))
  const places = Map.groupBy(log, number => number)
  expect('numbers lost', [], numbers(0, count).filter(number => !places.has(+number)))
  expect('numbers written twice', [], [...places.keys()].filter(number => places.get(number).length > 1))
  for (let key = 0; key < KEYS; key++) {
    const ofKey = log.filter(number => number % KEYS === key)
    expect(`order of key ${key}`, ofKey.toSorted((a, b) => a - b), ofKey)
  }
}

/**
 * Writes numbers until the storm is over, while a group reads them until it has them all.
 *
 * `partitions()` are those of the storm. `send(records)` writes, and returns when it is acknowledged. `takeTurn(each)` is a member
 * of the group: it tells each record (partition, offset, value), until that returns true; then it commits, leaves, and returns the
 * offsets that it has committed, by partition.
 */
export async function weather(partitions, send, takeTurn) {
  let [isOver, count, written] = [false, 0]

  async function write() {
    for (; !isOver; await sleep(20)) {
      const batch = numbers(count, count + 10)
      // One key, thus one leader, for each send, and one send after the other. Of several leaders kafkajs may forget the part of one
      // (tulios/kafkajs#1303), and @platformatic/kafka sends all to the new leader of the first message. When an answer is lost,
      // kafkajs gives the sequence numbers of that send to the next one, which the broker then takes for a repetition.
      const records = batch.map(value => ({ key: `key ${value % KEYS}`, value }))
      for (const ofKey of Map.groupBy(records, ({ key }) => key).values()) await send(ofKey)
      count += 10
    }
    written = Date.now()
  }

  async function follow() {
    const read = new Map()
    const isDone = () => written && (read.size >= count || Date.now() > written + TIMEOUT)
    let committed = {}
    while (!isDone()) {
      const begins = {}
      let left = 1000
      const now = await takeTurn((partition, offset, value) => {
        if (value !== undefined) {
          begins[partition] ??= offset
          read.set(`${partition} ${offset}`, [partition, offset, value])
          left--
        }
        return left <= 0 || isDone()
      })
      const expected = Object.fromEntries(Object.keys(begins).map(partition => [partition, committed[partition] ?? 0]))
      expect('where the group goes on', expected, begins)
      committed = { ...committed, ...now }
    }
    expectKept(count, read)
  }

  const faultFree = until('partitions of the storm', 2, () => partitions().catch(() => undefined))
  await Promise.all([write(), follow(), faultFree.finally(() => (isOver = true))])
}

/** What an error says, and those that it wraps. */
const reasons = error => [error.message, ...[error.cause ?? [], error.errors ?? []].flat().flatMap(reasons)]

/** Holds all conversations. The process fails if one of them does. */
export async function converse(client, faultFree, storm) {
  const hold = async ([what, conversation]) => {
    const began = Date.now()
    try {
      await conversation()
      console.log(`ok  ${client}: ${what} (${((Date.now() - began) / 1000).toFixed(1)} s)`)
      return true
    } catch (error) {
      console.log(`FAILED  ${client}: ${what}: ${[...new Set(reasons(error))].join('; ')}\n${error.stack}`)
      return false
    }
  }
  const held = await Promise.all((process.argv[3] === 'storm' ? storm : faultFree).map(hold))
  process.exit(held.every(Boolean) ? 0 : 1)
}
