package filter

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Error goes to whoever wrote a condition that can't be understood: correct it.
type Error struct {
	// At counts the characters up to the place, from 1.
	At   int
	Near string // what stands there, "" at the end
	Text string // what is missing or wrong
}

func (e *Error) Error() string {
	near := "at the end"
	if e.Near != "" {
		near = fmt.Sprintf("at %q", e.Near)
	}
	return fmt.Sprintf("the filter is wrong at character %d, %s: %s", e.At, near, e.Text)
}

// Headers are those of a message: the first value of a name.
type Headers func(name string) (value string, there bool)

// Filter is a condition that messages meet or don't.
type Filter struct{ holds condition }

// Matches tells whether a message with these headers meets the condition.
func (f *Filter) Matches(h Headers) bool { return f.holds(h) == yes }

// truth has a third value, for what can't be told. And is the lower one of two, or the higher.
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

// kind is what a value was written as.
type kind int8

const (
	null   kind = iota // a header that isn't there
	header             // text that may stand for something else
	text
	number
	boolean
)

type value struct {
	kind kind
	text string
}

// operand is a header by its name, or a value.
type operand struct {
	name  string
	value value
}

func (o operand) of(h Headers) value {
	if o.name == "" {
		return o.value
	}
	if v, there := h(o.name); there {
		return value{header, v}
	}
	return value{}
}

// compare tells which of two values is higher; false where that can't be told.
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

// compareNumbers compares whole numbers exactly: ids are longer than a float is exact.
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

// comparisons are the operators, by what they want of compare.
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

// like is a pattern: literal signs, and wildcards.
type like []sign

type sign struct {
	is        rune
	any, many bool // one of any kind, or any number of them
}

// matches goes back to the last % where a sign doesn't fit, which is enough.
func (l like) matches(s string) bool {
	runes, at, i := []rune(s), 0, 0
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
