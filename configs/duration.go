package configs

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Duration is the text form of a time.Duration, with support for days and weeks.
type Duration time.Duration

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// ParseDuration parses "90s", "30 s", "1h30m", "7d", "2w", "1d12h" or "5 minutes". Units are ns, us, ms, s, m
// (minutes), h, d (24 hours) and w, or their English names in any case. Only 0 needs no unit. M is rejected,
// because it could mean months. The error wraps ErrDuration.
func ParseDuration(text string) (Duration, error) {
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	if rest == "" {
		return 0, fmt.Errorf("%w: %s; write e.g. 30s, 5m, 12h, 7d or 2w", ErrDuration, quote(text))
	}
	if rest == "0" {
		return 0, nil
	}
	// The sum is kept negative, because the least int64 has no positive counterpart.
	var sum time.Duration
	for rest != "" {
		piece, unit := cutPiece(&rest)
		d, err := pieceOf(text, piece, unit)
		if err != nil {
			return 0, err
		}
		if sum < math.MinInt64+d {
			return 0, tooLong(text)
		}
		sum -= d
	}
	switch {
	case negative:
		return Duration(sum), nil
	case sum == math.MinInt64:
		return 0, tooLong(text)
	}
	return Duration(-sum), nil
}

// String formats d for ParseDuration: whole days as "7d", and otherwise like time.Duration without zero parts, as in
// "1h30m", "2m" or "1.5s".
func (d Duration) String() string {
	t := time.Duration(d)
	if t != 0 && t%day == 0 {
		return fmt.Sprintf("%dd", t/day)
	}
	text := t.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// cutPiece removes one number and its unit from the front of rest, trimming spaces.
func cutPiece(rest *string) (number, unit string) {
	text := *rest
	end := len(text) - len(strings.TrimLeftFunc(text, isDigitOrPoint))
	number, text = text[:end], text[end:]
	end = strings.IndexFunc(text, isDigitOrPoint)
	if end < 0 {
		end = len(text)
	}
	*rest = text[end:]
	return number, strings.TrimSpace(text[:end])
}

// pieceOf converts one number and unit. text is the whole input, for errors.
func pieceOf(text, number, unit string) (time.Duration, error) {
	factor := time.Duration(1)
	base := shortUnit(unit)
	switch base {
	case "":
		return 0, fmt.Errorf("%w: %s has no unit; write e.g. %ss, %sm, %sh, %sd or %sw",
			ErrDuration, quote(text), clip(number), clip(number), clip(number), clip(number), clip(number))
	case "d":
		factor, base = day/time.Hour, "h"
	case "w":
		factor, base = week/time.Hour, "h"
	case "ns", "us", "µs", "ms", "s", "m", "h":
	case ",", "_", "'", ":", "e":
		return 0, fmt.Errorf("%w: %s; %s, e.g. 1.5h or 1h30m", ErrDuration, quote(text), numberSyntax)
	default:
		return 0, fmt.Errorf("%w: %s has the unit %s; units are ms, s, m, h, d and w", ErrDuration, quote(text), quote(unit))
	}
	d, err := time.ParseDuration(number + base)
	if err != nil {
		return 0, fmt.Errorf("%w: %s; write e.g. 30s, 5m, 12h, 7d or 2w", ErrDuration, quote(text))
	}
	if d > math.MaxInt64/factor {
		return 0, tooLong(text)
	}
	return d * factor, nil
}

// unitWords maps singular unit names to their symbols.
var unitWords = map[string]string{
	"sec": "s", "second": "s", "min": "m", "minute": "m", "hr": "h", "hour": "h", "day": "d", "week": "w",
}

// shortUnit returns a unit's symbol, or the input if it is unknown.
func shortUnit(written string) string {
	if written == "M" {
		return written
	}
	unit := strings.ToLower(written)
	if short, ok := unitWords[strings.TrimSuffix(unit, "s")]; ok {
		return short
	}
	return unit
}

func tooLong(text string) error {
	return fmt.Errorf("%w: %s is longer than 292 years", ErrDuration, quote(text))
}
