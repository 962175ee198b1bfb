package wire

import (
	"errors"
	"strings"
)

var (
	// ErrClosed is returned by a Conn after Close.
	ErrClosed = errors.New("connection closed")
	// ErrSilent closes a Conn whose peer has sent nothing for three ping intervals. Dial again, preferably another
	// server.
	ErrSilent = errors.New("peer stopped responding")
	// ErrProtocol closes a Conn whose peer violates the NATS protocol. Dialling the same address again is unlikely to
	// help.
	ErrProtocol = errors.New("not the NATS protocol")
	// ErrTooLarge closes a Conn whose peer announces a message above Config.MaxMessage.
	ErrTooLarge = errors.New("incoming message exceeds the size limit")
	// ErrMaxPayload is returned for a message above the server's max_payload. Nothing was sent, and the Conn stays open
	// unless the server itself reported the error. Do not retry.
	ErrMaxPayload = errors.New("message exceeds the server's max_payload")
	// ErrSubject is returned for an empty subject, or a subject or reply with white space or control characters.
	// Nothing was sent.
	ErrSubject = errors.New("invalid subject")
	// ErrAuth means that the server rejected or revoked the credentials. Do not retry with the same ones.
	ErrAuth = errors.New("credentials refused")
	// ErrPermission is passed to Config.OnError if the user may not publish or subscribe to a subject. The Conn stays
	// open.
	ErrPermission = errors.New("permission missing")
	// ErrNoResponders is returned by Request if the subject has no subscribers.
	ErrNoResponders = errors.New("no responders on this subject")
	// ErrTLS means that TLS is required but the server does not offer it, or that data arrived before the handshake.
	ErrTLS = errors.New("cannot use TLS with this server")
	// ErrConfig is wrapped by errors that describe an invalid Config.
	ErrConfig = errors.New("invalid connection settings")
)

// ServerError is an -ERR line from the server. Depending on its text it matches ErrAuth, ErrPermission or
// ErrMaxPayload.
type ServerError struct {
	Text string // as sent, without the quotes
}

func (e *ServerError) Error() string { return "server error: " + e.Text }

// Is maps the server's texts to this package's sentinels.
func (e *ServerError) Is(target error) bool {
	text := strings.ToLower(e.Text)
	switch target {
	case ErrPermission:
		return strings.HasPrefix(text, "permissions violation")
	case ErrMaxPayload:
		return strings.HasPrefix(text, "maximum payload")
	case ErrAuth:
		return strings.HasPrefix(text, "authorization violation") ||
			strings.Contains(text, "authentication ")
	}
	return false
}

// concernsOneOperation reports whether the server keeps the connection open
// after this error.
func (e *ServerError) concernsOneOperation() bool {
	text := strings.ToLower(e.Text)
	for _, prefix := range []string{
		"permissions violation", "invalid subject", "invalid publish subject",
		"maximum subscriptions exceeded",
	} {
		if strings.HasPrefix(text, prefix) {
			return true
		}
	}
	return false
}
