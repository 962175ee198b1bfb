package configs

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// Bytes is a size in bytes.
type Bytes int64

const (
	kib Bytes = 1 << 10
	mib Bytes = 1 << 20
	gib Bytes = 1 << 30
)

// byteUnits is ordered so that String finds the largest unit of each kind first.
var byteUnits = []struct {
	name  string
	bytes Bytes
}{
	{"TiB", 1 << 40}, {"GiB", gib}, {"MiB", mib}, {"KiB", kib},
	{"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"kB", 1e3}, {"B", 1},
}

// ParseBytes parses a size with or without a unit: "65536", "256KiB", "1.5GB". Units of 1024 are KiB, MiB, GiB and
// TiB, also without the B; units of 1000 are kB, MB, GB and TB. Case does not matter. The result is rounded down to
// whole bytes. The error wraps ErrBytes.
func ParseBytes(text string) (Bytes, error) {
	number, name := cutNumber(strings.TrimSpace(text))
	n, ok := new(big.Rat).SetString(number)
	if !ok {
		return 0, fmt.Errorf("%w: %s; write a number and a unit, e.g. 16MiB or 1.5GB", ErrBytes, quote(text))
	}
	unit := Bytes(1)
	if name = strings.TrimSpace(name); name != "" {
		unit = byteUnit(name)
	}
	switch {
	case unit == 0 && strings.ContainsAny(name, "0123456789"):
		return 0, fmt.Errorf("%w: %s; %s, e.g. 1.5GB or 1500MB", ErrBytes, quote(text), numberSyntax)
	case unit == 0:
		return 0, fmt.Errorf("%w: %s has the unit %s; units are B, KiB, MiB, GiB, TiB, kB, MB, GB and TB",
			ErrBytes, quote(text), quote(name))
	case unit == 1 && strings.Contains(number, "."):
		return 0, fmt.Errorf("%w: %s; a fraction needs a unit larger than B, e.g. 1.5GB", ErrBytes, quote(text))
	}
	total := new(big.Int).Mul(n.Num(), big.NewInt(int64(unit)))
	total.Quo(total, n.Denom())
	switch {
	case !total.IsInt64():
		return 0, fmt.Errorf("%w: %s does not fit in 64 bits", ErrBytes, quote(text))
	case total.Sign() == 0 && n.Sign() != 0: // zero often means no limit
		return 0, fmt.Errorf("%w: %s is less than one byte", ErrBytes, quote(text))
	}
	return Bytes(total.Int64()), nil
}

// numberSyntax is the advice for a number with a comma, grouped digits or an exponent.
const numberSyntax = "write a number with digits and at most a decimal point"

// String formats b with the unit that gives the smallest whole number, in a form that ParseBytes accepts: "16MiB",
// "10GB", "1500", "0".
func (b Bytes) String() string {
	best, least := strconv.FormatInt(int64(b), 10), int64(math.MaxInt64)
	for _, u := range byteUnits {
		if b == 0 || b%u.bytes != 0 || u.bytes == 1 {
			continue
		}
		number := int64(b / u.bytes)
		if size := max(number, -number); size < least {
			best, least = strconv.FormatInt(number, 10)+u.name, size
		}
	}
	return best
}

// byteUnit returns the size of the named unit, or 0 if it is unknown.
func byteUnit(name string) Bytes {
	for _, u := range byteUnits {
		abbreviated := strings.HasSuffix(u.name, "iB") && strings.EqualFold(u.name, name+"B") // "Ki" for "KiB"
		if strings.EqualFold(u.name, name) || abbreviated {
			return u.bytes
		}
	}
	return 0
}

// cutNumber splits "-1.5KiB" into "-1.5" and "KiB".
func cutNumber(text string) (number, rest string) {
	at := 0
	if strings.HasPrefix(text, "-") {
		at = 1
	}
	for at < len(text) && isDigitOrPoint(rune(text[at])) {
		at++
	}
	return text[:at], text[at:]
}

func isDigitOrPoint(r rune) bool { return (r >= '0' && r <= '9') || r == '.' }
