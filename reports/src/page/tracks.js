/** Decodes delta-encoded numbers. */
function deltaDecoded(differences) {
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

/** A time series: the points (indices into the time axis) at which a value changed, and its new values. */
class Track {
  constructor(at, value) {
    this.at = at;
    this.value = value;
  }

  get isEmpty() {
    return this.at.length === 0;
  }

  /** Returns the value at a point, or `other` if it was not yet set. */
  get(point, other = 0) {
    const index = lastNotAbove(this.at, point);
    return index < 0 ? other : this.value[index];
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
  const points = Float64Array.from(new Set(tracks.flatMap(track => [...track.at]))).sort();
  const indices = tracks.map(() => -1);
  const valueAt = point => (track, one) => {
    while (indices[one] + 1 < track.at.length && track.at[indices[one] + 1] <= point) indices[one] += 1;
    return indices[one] < 0 ? -1 : track.value[indices[one]];
  };
  return new Track(points, points.map(point => combine(tracks.map(valueAt(point)))));
}

/** The names of the machine states, indexed by their number. */
const STATES = ['down', 'paused', 'fenced', 'running'];

/** Decodes all series of a recording. */
function read(recording) {
  const track = ({ at, value }) => new Track(deltaDecoded(at), deltaDecoded(value));
  const [event, time] = [deltaDecoded(recording.time_axis.event), deltaDecoded(recording.time_axis.t_us)];
  const machines = recording.machines.map((machine, index) => ({
    ...machine,
    index,
    isClient: machine.node === null && !machine.is_zookeeper,
    state: track(machine.state),
    acked: track(machine.acked),
    in_flight: track(machine.in_flight),
    read: track(machine.read),
  }));
  const partitions = recording.partitions.map((partition, index) => ({
    ...partition,
    index,
    isInternal: partition.name.startsWith('__'),
    commitPoints: partition.committed.map(state => state.at),
    acked: track(partition.acked),
    replicas: partition.replicas
      .map(({ machine, end, high_watermark: mark }) => ({ machine, end: track(end), mark: track(mark) }))
      .sort((a, b) => a.machine - b.machine),
    consumers: partition.consumers.map(({ machine, position }) => ({ machine, position: track(position) })),
  }));
  const { site, lines, cuts, metrics = [] } = recording;
  return { event, time, machines, partitions, controller: track(recording.controller), site, lines, cuts, metrics };
}

/** Returns the partition state that was committed at a point. */
function committedAt(partition, point) {
  return partition.committed[lastNotAbove(partition.commitPoints, point)];
}
