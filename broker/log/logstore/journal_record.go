package logstore

import (
	"fmt"
	"strings"
	"time"
)

// Record is one record of a journal.
type Record struct {
	// Seq numbers records from 1 in write order. Deleted records leave gaps.
	Seq  uint64
	Key  string
	Data []byte
	// At is when the record was stored.
	At time.Time
}

// A key is encoded as the last token of a record's subject. Bytes other than letters, digits, '-' and '_' are written
// as %XX, and the empty key is "%".

const (
	// MaxKey is the size limit of a key in bytes.
	MaxKey = 256
	// maxName keeps the name of a journal's stream well below the limit for file names.
	maxName = 200

	journalPrefix = "geomq.j."
	emptyKey      = "%"
	hexDigits     = "0123456789ABCDEF"
)

func plainInKey(c byte) bool {
	letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	digit := c >= '0' && c <= '9'
	return letter || digit || c == '-' || c == '_'
}

// RecordSubject returns the subject under which a key's record is stored. The error is ErrKey.
func RecordSubject(key string) (string, error) {
	token, err := keyToken(key)
	return journalPrefix + token, err
}

// keyToken encodes a key. The error is ErrKey.
func keyToken(key string) (string, error) {
	if len(key) > MaxKey {
		return "", fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrKey, len(key), MaxKey)
	}
	if key == "" {
		return emptyKey, nil
	}
	var b strings.Builder
	for i := range len(key) {
		if c := key[i]; plainInKey(c) {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'%', hexDigits[c>>4], hexDigits[c&15]})
		}
	}
	return b.String(), nil
}

// tokenKey decodes a token, accepting only the canonical encoding.
func tokenKey(token string) (string, error) {
	if token == emptyKey {
		return "", nil
	}
	var b strings.Builder
	for i := 0; i < len(token); i++ {
		if token[i] != '%' {
			b.WriteByte(token[i])
			continue
		}
		if i+2 >= len(token) {
			break
		}
		high, low := strings.IndexByte(hexDigits, token[i+1]), strings.IndexByte(hexDigits, token[i+2])
		b.WriteByte(byte(high<<4 | low))
		i += 2
	}
	key := b.String()
	if again, err := keyToken(key); err != nil || again != token || key == "" {
		return "", fmt.Errorf("%w: %.100q is not an encoded key", ErrJournal, token)
	}
	return key, nil
}

func RecordFrom(seq uint64, subject string, data []byte, at time.Time) (Record, error) {
	token, ok := strings.CutPrefix(subject, journalPrefix)
	if !ok {
		return Record{}, fmt.Errorf("%w: record %d has the subject %.100q", ErrJournal, seq, subject)
	}
	key, err := tokenKey(token)
	if err != nil {
		return Record{}, fmt.Errorf("record %d: %w", seq, err)
	}
	return Record{Seq: seq, Key: key, Data: data, At: at}, nil
}

// checkJournalName returns ErrJournalName for an invalid name.
func checkJournalName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: a journal's name has 1 to %d characters", ErrJournalName, maxName)
	}
	for i := range len(name) {
		if c := name[i]; !plainInKey(c) && c != '@' {
			return fmt.Errorf("%w: a journal's name has letters, digits, '-', '_' and '@', not %q", ErrJournalName, c)
		}
	}
	return nil
}

// JournalStream returns the name of a journal's stream in a backup.
func JournalStream(name string) string { return ownPrefix + name }
