package taking

import (
	"errors"
	"slices"
)

// These stop a log until a person acts; its status shows them.
var (
	errHoles = errors.New("a power cut took entries from the middle of the log, and JetStream can't put them back: take the stream over into a log of another name")
	errLarge = errors.New("a message is larger than this log may have: set broker.max_payload higher in all regions, and start their nodes again")
	errAhead = errors.New("the log has more than its stream, which must have lost its newest messages: take it over into a log of another name")
	errMixed = errors.New("the log's last entry is another message than the stream has there: take the stream over into a log of another name")
	errFull  = errors.New("the disk has no room for more: it goes on when there is some")
	// errChanged goes to who was overtaken by an order.
	errChanged = errors.New("an order has changed what is to be done")
)

// lasts tells whether a fault stays however long an order waits.
func lasts(err error) bool {
	return slices.ContainsFunc([]error{errHoles, errLarge, errAhead, errMixed, errOther}, func(fault error) bool { return errors.Is(err, fault) })
}
