package deadletters

import (
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
)

// Originals decodes where dead letters and their retries come from.
type Originals struct{}

// Original implements logadmin.DeadLetters.
func (Originals) Original(letter *entry.Entry) (position, subject string) {
	header, _ := unpack(letter)
	return string(entry.Value(letter.Header, headerFrom)), originalSubject(header)
}

// Group implements logadmin.DeadLetters.
func (Originals) Group(letter *entry.Entry) string {
	_, rest, _ := strings.Cut(strings.TrimPrefix(string(letter.Subject), geo.DeadLetterPrefix), ".")
	token, _, _ := strings.Cut(rest, ".")
	name, _, _ := strings.Cut(token, "@") // a retry's suffix
	return name
}
