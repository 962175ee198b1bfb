package rocketmq

import "slices"

// firstNumber separates the two meanings of a queue offset. A lower one is an offset in a log. From firstNumber on, it is
// the number of a delivery in a lane.
const firstNumber = 1e15

// lane translates between a client's committed offset and a group's acknowledgements. A group delivers messages in any
// order and more than once, so a lane numbers the deliveries to one client's queue. The client commits the lowest number
// that it has not finished.
//
// A number is never reused, so a late or repeated commit cannot acknowledge a later delivery.
type lane struct {
	next    int64
	entries []laneEntry // in ascending order
}

type laneEntry struct {
	number int64
	lease  *lease
}

// add returns the number of a new delivery.
func (l *lane) add(message *lease) int64 {
	l.entries = append(l.entries, laneEntry{l.next, message})
	l.next++
	return l.next - 1
}

// floor returns the committed offset.
func (l *lane) floor() int64 {
	if len(l.entries) > 0 {
		return l.entries[0].number
	}
	return l.next
}

// commit removes and returns the deliveries that the client has finished. It ignores an offset from another lane.
func (l *lane) commit(offset int64) []*lease {
	if offset > l.next {
		return nil
	}
	return l.cut(0, l.below(offset))
}

// seek handles the offset of a pull. It removes and returns the deliveries that the client does not have: their response
// was lost, or the client has restarted the queue. If the client has been at another listener, these may be any.
func (l *lane) seek(offset int64) []*lease {
	if offset > l.next {
		l.next = offset
		return l.cut(0, len(l.entries))
	}
	return l.cut(l.below(offset), len(l.entries))
}

// remove removes a delivery, so that no commit acknowledges it.
func (l *lane) remove(message *lease) {
	l.entries = slices.DeleteFunc(l.entries, func(e laneEntry) bool { return e.lease == message })
}

func (l *lane) below(number int64) (n int) {
	for n < len(l.entries) && l.entries[n].number < number {
		n++
	}
	return n
}

func (l *lane) cut(from, to int) (leases []*lease) {
	for _, e := range l.entries[from:to] {
		leases = append(leases, e.lease)
	}
	l.entries = slices.Delete(l.entries, from, to)
	return leases
}
