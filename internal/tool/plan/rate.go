package plan

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// rates matches "5000", "5k/s", "1.5M/s" or "300/min".
var rates = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) ?([kKMG]?)(?: ?/ ?(s|sec|second|min|minute|h|hour|d|day))?$`)

var (
	thousands = map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}
	seconds   = map[string]float64{"": 1, "s": 1, "sec": 1, "second": 1, "min": 60, "minute": 60, "h": 3600, "hour": 3600, "d": 86400, "day": 86400}
)

// ParseRate parses a rate and returns it per second, which is also the default unit. The error wraps ErrLoad.
func ParseRate(text string) (float64, error) {
	parts := rates.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return 0, fmt.Errorf("%w: %.40q is not a rate; write e.g. 500, 5k/s, 1.5M/s or 300/min", ErrLoad, text)
	}
	number, err := strconv.ParseFloat(parts[1], 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %.40q is too large", ErrLoad, text)
	}
	return number * thousands[parts[2]] / seconds[parts[3]], nil
}
