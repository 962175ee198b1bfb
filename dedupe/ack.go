package dedupe

import "strings"

// UnprocessedAck returns the subject that completes a delivery although no member has processed it.
//
// If a filter rejects a message, geomq acknowledges it. A copy may have other headers and match the filter, so that acknowledgement
// is marked with the delivery count 0. JetStream ignores the count, and batches and forwarded acknowledgements preserve it.
func UnprocessedAck(reply string) string {
	const (
		tokens = 9 // $JS.ACK.<stream>.<consumer>.<count>.<offset>.<sequence>.<time>.<backlog>
		count  = 4
	)
	fields := strings.Split(reply, ".")
	if len(fields) != tokens { // it is not from a cursor
		return reply
	}
	fields[count] = "0"
	return strings.Join(fields, ".")
}
