package geo

import "fmt"

// Region is the name of a site with its own brokers. It is a lower-case DNS label, e.g. "us-east", because it is used
// in host names, subjects and stream names.
type Region string

// maxRegion is the longest DNS label (RFC 1035, section 2.3.4).
const maxRegion = 63

// ParseRegion returns text as a Region, or an error wrapping ErrRegion that
// says what is wrong with it.
func ParseRegion(text string) (Region, error) {
	switch {
	case text == "":
		return "", fmt.Errorf("%w: it is empty", ErrRegion)
	case len(text) > maxRegion:
		return "", fmt.Errorf("%w: %q has %d characters, a DNS label has at most %d", ErrRegion, text, len(text), maxRegion)
	case text[0] == '-' || text[len(text)-1] == '-':
		return "", fmt.Errorf("%w: %q begins or ends with a hyphen", ErrRegion, text)
	case text == "all":
		return "", fmt.Errorf("%w: %q is reserved for merged views (NAME@all)", ErrRegion, text)
	}
	for _, c := range text {
		if !isLower(c) && !isDigit(c) && c != '-' {
			return "", fmt.Errorf("%w: %q contains %q; use a-z, 0-9 and the hyphen", ErrRegion, text, c)
		}
	}
	return Region(text), nil
}

func isLower(c rune) bool { return c >= 'a' && c <= 'z' }
func isUpper(c rune) bool { return c >= 'A' && c <= 'Z' }
func isDigit(c rune) bool { return c >= '0' && c <= '9' }
