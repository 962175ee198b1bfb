package client

import "errors"

var (
	// ErrUnreachable means that no broker responded at the address. Check the address and whether the region is up.
	ErrUnreachable = errors.New("no broker is reachable")
	// ErrNoLog means that no log in this region stores the subject or has the name. Retrying helps only once the log
	// exists.
	ErrNoLog = errors.New("no log in this region")
	// ErrWithheld means that all brokers tried are slaves, and the log can be read only from its master. Connect to the
	// master or through a gateway.
	ErrWithheld = errors.New("the log can't be read here")
	// ErrNoGroup means that no log in this region has a consumer group with the name. Create it with WorkConfig.Create
	// or geomq group create.
	ErrNoGroup = errors.New("no consumer group")
	// ErrCreateGroup is returned by Work if WorkConfig.Create is invalid, or if the broker refuses or does not support it.
	// The error says why. Retrying does not help.
	ErrCreateGroup = errors.New("cannot create the consumer group")
	// ErrNoAck means that a message was sent but not acknowledged. It may have been stored. Retrying with the same ID
	// is safe.
	ErrNoAck = errors.New("no acknowledgement")
	// ErrClosed is returned by calls to a Producer that are made after Close or interrupted by it.
	ErrClosed = errors.New("the producer is closed")
	// ErrUnconfirmed means that too few regions confirmed a message in time. The message is stored; call Confirm again.
	ErrUnconfirmed = errors.New("not confirmed by other regions")
	// ErrTooLate is returned by Commit and Drop if the message already has another outcome, or no longer exists.
	ErrTooLate = errors.New("it is too late for that")
	// ErrSubject means that a topic is not valid for publishing, or that a filter is not a valid subject.
	ErrSubject = errors.New("invalid subject")
	// ErrFilter is returned by Work if WorkConfig.Filter is not a valid condition. The error also wraps a
	// *filter.Error with the position of the mistake.
	ErrFilter = errors.New("invalid filter")
	// ErrHeader means that the name or value of a header cannot be sent.
	ErrHeader = errors.New("invalid header")
	// ErrDenied means that the user lacks the permission that the error names.
	ErrDenied = errors.New("permission denied")
	// ErrToken is returned by Untoken if its argument was not produced by Token.
	ErrToken = errors.New("not an escaped token")
	// ErrCutToken is returned by Untoken for the token of a long text, which contains only a prefix and a hash.
	ErrCutToken = errors.New("truncated token")
	// ErrCursor means that a cursor is inconsistent or does not match the logs. This happens if it comes from another
	// deployment, or predates a log that was recreated or that has other messages at offsets that were read. Restart without the
	// cursor; messages that were already read will not be deduplicated.
	ErrCursor = errors.New("the cursor does not match these logs")
	// ErrStart means that a start position is invalid.
	ErrStart = errors.New("invalid start position")
)
