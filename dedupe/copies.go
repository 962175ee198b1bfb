package dedupe

import (
	"crypto/sha256"

	"geomq/geo"
	"geomq/geo/entry"
)

// Copies finds the same message in other logs: the same Nats-Msg-Id, subject and body.
// Whoever leaves an entry out since a copy of it was worked on leaves out nothing else: where
// an id was given to another message, both count. Other headers don't matter, as a producer
// may count its tries there. The zero Copies is ready; one goroutine uses it.
type Copies struct {
	wanted map[string][]original // by key
}

// original is an entry whose copies are looked for.
type original struct {
	offset  geo.Offset
	content entry.Digest
}

// Want has copies of e be found, and tells whether it can have any: without an id of its
// producer it has none.
func (t *Copies) Want(e *entry.Entry) bool {
	key := entry.Value(e.Header, entry.MessageID)
	if len(key) == 0 {
		return false
	}
	if t.wanted == nil {
		t.wanted = map[string][]original{}
	}
	t.wanted[string(key)] = append(t.wanted[string(key)], original{e.Offset, content(e)})
	return true
}

// Find returns the offsets of wanted entries of which e, an entry of another log, is a copy.
// They are not wanted any more then.
func (t *Copies) Find(e *entry.Entry) (found []geo.Offset) {
	key := entry.Value(e.Header, entry.MessageID)
	same := t.wanted[string(key)]
	if len(same) == 0 {
		return nil
	}
	var left []original
	for is, w := content(e), same; len(w) > 0; w = w[1:] {
		if w[0].content == is {
			found = append(found, w[0].offset)
		} else {
			left = append(left, w[0])
		}
	}
	if t.wanted[string(key)] = left; len(left) == 0 {
		delete(t.wanted, string(key))
	}
	return found
}

// Done tells whether nothing is wanted any more.
func (t *Copies) Done() bool { return len(t.wanted) == 0 }

// content is the digest of what a message says, and to whom.
func content(e *entry.Entry) entry.Digest {
	h := sha256.New()
	h.Write(e.Subject)
	h.Write([]byte{0}) // in no subject
	h.Write(e.Body)
	return entry.Digest(h.Sum(nil)[:len(entry.Digest{})])
}
