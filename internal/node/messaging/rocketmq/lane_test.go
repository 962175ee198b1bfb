package rocketmq

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// laneModel connects a group and a RocketMQ push consumer through lanes.
type laneModel struct {
	lane  *lane
	clock int64 // at least the highest number of any lane

	available []*lease // in the group
	acked     map[*lease]bool

	// The client's state.
	from     int64
	working  map[int64]*lease // by number
	finished map[*lease]bool
	commits  []int64 // every offset that it has committed
}

// floor is the offset that the client commits.
func (m *laneModel) floor() int64 {
	return slices.Min(append(slices.Collect(maps.Keys(m.working)), m.from))
}

func (m *laneModel) commit(t *rapid.T, offset int64) {
	m.commits = append(m.commits, offset)
	for _, l := range m.lane.commit(offset) {
		if m.acked[l] = true; !m.finished[l] {
			t.Fatalf("commit %d acknowledged message %d, which the client has not finished", offset, l.offset)
		}
	}
}

func (m *laneModel) pull(t *rapid.T, limit int, lost bool) {
	m.available = append(m.available, m.lane.seek(m.from)...)
	m.commit(t, m.floor())
	n := min(limit, len(m.available))
	for _, l := range m.available[:n] {
		if number := m.lane.add(l); !lost {
			m.working[number] = l
		}
	}
	if m.available, m.clock = m.available[n:], max(m.clock, m.lane.next); !lost {
		m.from = m.lane.next
	}
}

// pick removes a message from those that the client is processing.
func (m *laneModel) pick(t *rapid.T) *lease {
	if len(m.working) == 0 {
		t.Skip("the client has no message")
	}
	number := rapid.SampledFrom(slices.Sorted(maps.Keys(m.working))).Draw(t, "number")
	defer delete(m.working, number)
	return m.working[number]
}

func TestLaneAcknowledgesOnlyFinishedMessages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &laneModel{lane: &lane{next: firstNumber}, from: firstNumber, acked: map[*lease]bool{}, working: map[int64]*lease{}, finished: map[*lease]bool{}}
		const messages = 20
		for offset := range uint64(messages) {
			m.available = append(m.available, &lease{offset: offset})
		}
		m.pull(t, 0, false)
		t.Repeat(map[string]func(*rapid.T){
			"pull":         func(t *rapid.T) { m.pull(t, rapid.IntRange(0, 5).Draw(t, "limit"), rapid.Bool().Draw(t, "lost")) },
			"finish":       func(t *rapid.T) { m.finished[m.pick(t)] = true },
			"commit":       func(t *rapid.T) { m.commit(t, m.floor()) },
			"stale commit": func(t *rapid.T) { m.commit(t, rapid.SampledFrom(m.commits).Draw(t, "offset")) },
			"send back": func(t *rapid.T) {
				l := m.pick(t)
				if slices.ContainsFunc(m.lane.entries, func(e laneEntry) bool { return e.lease == l }) {
					m.lane.remove(l)
					m.available = append(m.available, l)
				}
			},
			"reconnect": func(t *rapid.T) {
				m.available = append(m.available, m.lane.cut(0, len(m.lane.entries))...)
				m.clock += rapid.Int64Range(0, 3).Draw(t, "elapsed")
				m.lane = &lane{next: m.clock}
			},
			"restart the queue": func(*rapid.T) {
				clear(m.working)
				m.from = m.lane.floor()
			},
		})
		// Once the faults end, every message is acknowledged.
		for range 3 {
			m.pull(t, messages, false)
			for number, l := range m.working {
				m.finished[l] = true
				delete(m.working, number)
			}
		}
		if len(m.acked) != messages {
			t.Fatalf("%d of %d messages were acknowledged", len(m.acked), messages)
		}
	})
}
