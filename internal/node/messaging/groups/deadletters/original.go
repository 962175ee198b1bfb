package deadletters

import "geomq/geo/entry"

// Originals decodes where dead letters and their retries come from.
type Originals struct{}

// Original implements logadmin.DeadLetters.
func (Originals) Original(letter *entry.Entry) (position, subject string) {
	header, _ := unpack(letter)
	return string(entry.Value(letter.Header, headerFrom)), originalSubject(header)
}
