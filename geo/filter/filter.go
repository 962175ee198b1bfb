package filter

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Error is a syntax error in a filter expression.
type Error struct {
	// At is the position in characters, starting at 1.
	At   int
	Near string // the input at that position, or "" at the end
	Text string // the description
}

func (e *Error) Error() string {
	near := "at the end"
	if e.Near != "" {
		near = fmt.Sprintf("at %q", e.Near)
	}
	return fmt.Sprintf("invalid filter at character %d, %s: %s", e.At, near, e.Text)
}

// Headers returns the first value of a message's header.
type Headers func(name string) (value string, ok bool)

// Filter is a parsed filter expression.
type Filter struct{ cond condition }

// Matches reports whether a message with these headers satisfies the filter.
func (f *Filter) Matches(h Headers) bool { return f.cond(h) == yes }

// truth is a value in three-valued logic. AND is the minimum, and OR the maximum.
type truth int8

const (
	no truth = iota
	unknown
	yes
)

func is(b bool) truth {
	if b {
		return yes
	}
	return no
}

type condition func(Headers) truth

func not(c condition) condition       { return func(h Headers) truth { return yes - c(h) } }
func both(c, d condition) condition   { return func(h Headers) truth { return min(c(h), d(h)) } }
func either(c, d condition) condition { return func(h Headers) truth { return max(c(h), d(h)) } }

// kind is the type of a value.
type kind int8

const (
	null   kind = iota // a missing header
	header             // a header value, converted as needed
	text
	number
	boolean
)

type value struct {
	kind kind
	text string
}

// operand is a header name or a literal.
type operand struct {
	name  string
	value value
}

func (o operand) of(h Headers) value {
	if o.name == "" {
		return o.value
	}
	if v, ok := h(o.name); ok {
		return value{header, v}
	}
	return value{}
}

// compare orders two values. It reports false if they are not comparable.
func compare(a, b value) (order int, ok bool) {
	switch {
	case a.kind == null || b.kind == null:
		return 0, false
	case a.kind == boolean || b.kind == boolean:
		x, y := truthOf(a), truthOf(b)
		return cmp.Compare(x, y), x != unknown && y != unknown
	case a.kind == text || b.kind == text:
		return strings.Compare(a.text, b.text), a.kind != number && b.kind != number
	}
	order, ok = compareNumbers(a.text, b.text)
	if !ok && a.kind == header && b.kind == header {
		return strings.Compare(a.text, b.text), true
	}
	return order, ok
}

func truthOf(v value) truth {
	switch {
	case v.kind != header && v.kind != boolean:
	case strings.EqualFold(v.text, "true"):
		return yes
	case strings.EqualFold(v.text, "false"):
		return no
	}
	return unknown
}

// compareNumbers compares integers exactly, because IDs can exceed the precision of a float64.
func compareNumbers(a, b string) (order int, ok bool) {
	m, noA := strconv.ParseInt(a, 10, 64)
	n, noB := strconv.ParseInt(b, 10, 64)
	if noA == nil && noB == nil {
		return cmp.Compare(m, n), true
	}
	x, isA := float(a)
	y, isB := float(b)
	return cmp.Compare(x, y), isA && isB
}

func float(s string) (float64, bool) {
	x, err := strconv.ParseFloat(s, 64)
	return x, err == nil && !math.IsNaN(x) && !math.IsInf(x, 0) && !strings.ContainsAny(s, "xX_")
}

// comparisons maps each operator to a test on the result of compare.
var comparisons = map[string]func(order int) bool{
	"=":  func(o int) bool { return o == 0 },
	"<>": func(o int) bool { return o != 0 },
	"!=": func(o int) bool { return o != 0 },
	"<":  func(o int) bool { return o < 0 },
	"<=": func(o int) bool { return o <= 0 },
	">":  func(o int) bool { return o > 0 },
	">=": func(o int) bool { return o >= 0 },
}

func compares(a operand, operator string, b operand) condition {
	fits := comparisons[operator]
	return func(h Headers) truth {
		order, ok := compare(a.of(h), b.of(h))
		if !ok {
			return unknown
		}
		return is(fits(order))
	}
}

// matchesText applies a test to the text of an operand.
func matchesText(a operand, matches func(string) bool) condition {
	return func(h Headers) truth {
		v := a.of(h)
		if v.kind == null {
			return unknown
		}
		return is(matches(v.text))
	}
}

// like is a LIKE pattern.
type like []patternChar

type patternChar struct {
	is        rune
	any, many bool // the wildcards _ and %
}

// matches reports whether s matches the pattern. On a mismatch, backtracking to the last % is sufficient.
func (l like) matches(s string) bool {
	runes := []rune(s)
	at, i := 0, 0 // positions in the pattern and in runes
	back, from := -1, 0
	for i < len(runes) {
		switch {
		case at < len(l) && l[at].many:
			back, from = at, i
			at++
		case at < len(l) && (l[at].any || l[at].is == runes[i]):
			at, i = at+1, i+1
		case back >= 0:
			from++
			at, i = back+1, from
		default:
			return false
		}
	}
	for at < len(l) && l[at].many {
		at++
	}
	return at == len(l)
}
