/** Decodes delta-encoded numbers. */
function sums(differences) {
  const values = new Float64Array(differences.length);
  let value = 0;
  for (let i = 0; i < differences.length; i += 1) values[i] = value += differences[i];
  return values;
}

/** Returns the index of the last value that is at most `limit`, or -1 if there is none. */
function lastNotAbove(values, limit) {
  let [low, high] = [0, values.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (values[middle] <= limit) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** A time series: the moments at which a value changed, and its new values. */
class Track {
  constructor(at, value) {
    this.at = at;
    this.value = value;
  }

  get isEmpty() {
    return this.at.length === 0;
  }

  /** Returns the value at a moment, or `other` if it was not yet set. */
  get(moment, other = 0) {
    const place = lastNotAbove(this.at, moment);
    return place < 0 ? other : this.value[place];
  }

  /** Yields `[from, to, value]` for each period with a constant value. The last period ends at `end`. */
  *spans(end) {
    for (let i = 0; i < this.at.length; i += 1) {
      yield [this.at[i], i + 1 < this.at.length ? this.at[i + 1] : end, this.value[i]];
    }
  }
}

/** Combines several series into one. A series that has no value yet contributes -1. */
function combined(tracks, combine) {
  const moments = Float64Array.from(new Set(tracks.flatMap(track => [...track.at]))).sort();
  const places = tracks.map(() => -1);
  const valueAt = moment => (track, one) => {
    while (places[one] + 1 < track.at.length && track.at[places[one] + 1] <= moment) places[one] += 1;
    return places[one] < 0 ? -1 : track.value[places[one]];
  };
  return new Track(moments, moments.map(moment => combine(tracks.map(valueAt(moment)))));
}

/** The names of the machine states, indexed by their number. */
const STATES = ['down', 'paused', 'fenced', 'running'];

/** Decodes all series of a recording. */
function read(recording) {
  const track = ({ at, value }) => new Track(sums(at), sums(value));
  const [event, time] = [sums(recording.moments.event), sums(recording.moments.t_us)];
  const machines = recording.machines.map((machine, place) => ({
    ...machine,
    place,
    isClient: machine.node === null,
    state: track(machine.state),
    acked: track(machine.acked),
    waiting: track(machine.waiting),
    read: track(machine.read),
  }));
  const partitions = recording.partitions.map(partition => ({
    ...partition,
    isInternal: partition.name.startsWith('__'),
    acked: track(partition.acked),
    replicas: partition.replicas
      .map(({ machine, end, high_watermark: mark }) => ({ machine, end: track(end), mark: track(mark) }))
      .sort((a, b) => a.machine - b.machine),
    readers: partition.readers.map(({ machine, position }) => ({ machine, position: track(position) })),
  }));
  return { event, time, machines, partitions, controller: track(recording.controller), lines: recording.lines };
}

/** Returns the partition state that was committed at a moment. */
function committedAt(partition, moment) {
  return partition.committed[lastNotAbove(partition.committed.map(one => one.at), moment)];
}
