package configs

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxQuoteLength limits the input that a message repeats.
const maxQuoteLength = 60

// clip truncates text to maxQuoteLength.
func clip(text string) string {
	if len(text) <= maxQuoteLength {
		return text
	}
	end := maxQuoteLength
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "…"
}

// quote truncates and quotes text, escaping control characters.
func quote(text string) string { return strconv.Quote(clip(text)) }

// list joins values for a message.
func list[T ~string](values []T) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = string(v)
	}
	return clip(strings.Join(texts, ", "))
}

// distance returns the edit distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}
