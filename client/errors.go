package client

import "errors"

var (
	// ErrUnreachable goes to whoever connects: no broker answered at the
	// address. Check the address and whether the region is up.
	ErrUnreachable = errors.New("no broker answers")
	// ErrNoLog goes to publishers and readers: nothing in this region captures
	// the subject, or holds the log. Retrying helps only once the log exists.
	ErrNoLog = errors.New("no log in this region")
	// ErrWithheld goes to readers: the brokers that were asked are slaves, and the log is
	// read at its master only. Connect to the master, or through a gateway.
	ErrWithheld = errors.New("the log can't be read here")
	// ErrNoGroup goes to members: no log of this region has a consumer group of that
	// name. Create it first, with WorkConfig.Create or geomq group create.
	ErrNoGroup = errors.New("no consumer group")
	// ErrCreateGroup is returned by Work if WorkConfig.Create is invalid, or if the broker refuses or does not support it.
	// The error says why. Retrying does not help.
	ErrCreateGroup = errors.New("cannot create the consumer group")
	// ErrNoAck goes to publishers: the message was sent and no answer came. It
	// may be in the log; publishing again with the same id is safe.
	ErrNoAck = errors.New("no acknowledgement")
	// ErrClosed goes to who uses a Producer after Close, or was waiting then.
	ErrClosed = errors.New("the producer is closed")
	// ErrUnconfirmed goes to producers that wait until other regions have a message:
	// too few had told so in time. The message is in its log; ask again.
	ErrUnconfirmed = errors.New("not confirmed by other regions")
	// ErrTooLate is returned by Commit and Drop if the message already has another outcome, or no longer exists.
	ErrTooLate = errors.New("it is too late for that")
	// ErrSubject goes to whoever named a topic that nothing can be published
	// to, or a filter that is no subject: correct it.
	ErrSubject = errors.New("not a usable subject")
	// ErrFilter is returned by Work if WorkConfig.Filter is not a valid condition. The error also wraps a
	// *filter.Error with the position of the mistake.
	ErrFilter = errors.New("invalid filter")
	// ErrHeader goes to who gives a message a header whose name or value can't be sent:
	// correct it.
	ErrHeader = errors.New("not a usable header")
	// ErrDenied goes to whose user lacks a right that the text names: connect as another
	// one, or have it granted.
	ErrDenied = errors.New("the broker doesn't permit it")
	// ErrToken goes to callers of Untoken: the text was not made by Token.
	ErrToken = errors.New("not an escaped token")
	// ErrCutToken goes to callers of Untoken: the token is that of a long text,
	// of which only the beginning and a hash were kept.
	ErrCutToken = errors.New("a token that was cut")
	// ErrCursor goes to readers: the cursor contradicts itself or the logs that are
	// there, as one does that was saved with another deployment, or before a log was
	// begun anew or reused the offsets of lost entries. Begin without it; package dedupe can't help with what was read.
	ErrCursor = errors.New("not a cursor for these logs")
	// ErrStart goes to whoever wrote where to begin reading: correct it.
	ErrStart = errors.New("not a place to start from")
)
