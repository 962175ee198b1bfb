package entry

import "bytes"

// An origin may store subjects that cannot be republished. nats-server accepts literal "*" and ">" tokens, control
// characters and empty tokens from a client, but does not map such subjects, and NATS clients refuse to send them. The
// escaped form of such an entry has a subject with those tokens hex-encoded, and the original subject in front of the body.

// regularSubject reports whether the escaped form keeps subject unchanged.
func regularSubject(subject []byte) bool {
	for token := range bytes.SplitSeq(subject, []byte(".")) {
		if !regularToken(token) {
			return false
		}
	}
	return true
}

func regularToken(token []byte) bool {
	if len(token) == 0 || string(token) == "*" || string(token) == ">" {
		return false
	}
	for _, c := range token {
		if c <= ' ' || c == 0x7f {
			return false
		}
	}
	return true
}

// SafeSubject returns subject in a form that any client can publish to and the server can map.
func SafeSubject(subject string) string { return string(safeSubject([]byte(subject))) }

// safeSubject replaces each irregular token with "%" and its hex encoding. The result may be ambiguous, since the
// original subject is stored as well.
func safeSubject(subject []byte) []byte {
	const digits = "0123456789abcdef"
	var safe []byte
	for token := range bytes.SplitSeq(subject, []byte(".")) {
		if safe != nil {
			safe = append(safe, '.')
		}
		if regularToken(token) {
			safe = append(safe, token...)
			continue
		}
		safe = append(safe, '%')
		for _, c := range token {
			safe = append(safe, digits[c>>4], digits[c&15])
		}
	}
	return safe
}
