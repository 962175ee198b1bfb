package configs

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// value decodes and encodes one field of a Config. A decoding error leaves the field unchanged, except in lists, where
// a zero item preserves the indexes of later items.
type value interface {
	decode(d *decoder, path string, n *yaml.Node)
	// encode returns nil if there is nothing to write.
	encode() *yaml.Node
}

// text is a non-empty string. A number or a date is taken as it is written. A boolean is refused, because
// "users_file: false" is unlikely to name a file.
type text[T ~string] struct{ at *T }

func textOf[T ~string](at *T) value { return text[T]{at} }

func (t text[T]) decode(d *decoder, path string, n *yaml.Node) {
	switch {
	case n.Kind != yaml.ScalarNode:
		d.fail(path, "is %s, not text", kindOf(n))
	case !isLiteral(n):
		d.fail(path, "is %s, not text; put it in quotes to use it as a string", kindOf(n))
	case n.Value == "":
		d.fail(path, "is empty; give it a value or leave the field out")
	default:
		*t.at = T(n.Value)
	}
}

func (t text[T]) encode() *yaml.Node {
	if *t.at == "" {
		return nil
	}
	return textNode(string(*t.at))
}

// enum is a keyword in any letter case. It is stored in lower case, and Validate checks that it is known.
type enum[T ~string] struct{ text[T] }

func enumOf[T ~string](at *T) value { return enum[T]{text[T]{at}} }

func (e enum[T]) decode(d *decoder, path string, n *yaml.Node) {
	if isLiteral(n) || n.ShortTag() == "!!bool" {
		n = scalar("!!str", keyword(n))
	}
	e.text.decode(d, path, n)
}

// keyword returns n's value in lower case, without surrounding space.
func keyword(n *yaml.Node) string { return strings.ToLower(strings.TrimSpace(n.Value)) }

// witnessName is broker.witness, where a number could be meant as a count.
type witnessName struct{ value }

func (w witnessName) decode(d *decoder, path string, n *yaml.Node) {
	if n.ShortTag() == "!!int" {
		d.fail(path, "is a number; name a node of another region, in quotes if its name is a number")
		return
	}
	w.value.decode(d, path, n)
}

// linkCompression is link.compression, whose default differs from an explicit zstd.
type linkCompression struct{ link *Link }

func (c linkCompression) decode(d *decoder, path string, n *yaml.Node) {
	enumOf(&c.link.Compression).decode(d, path, n)
	c.link.AlwaysZstd = c.link.Compression == CompressionZstd
}

func (c linkCompression) encode() *yaml.Node {
	if c.link.Compression == CompressionZstd && !c.link.AlwaysZstd {
		return nil
	}
	return enumOf(&c.link.Compression).encode()
}

// logFlush is a log's flush, whose default differs from an explicit sync.
type logFlush struct{ log *Log }

func (f logFlush) decode(d *decoder, path string, n *yaml.Node) {
	enumOf(&f.log.Flush).decode(d, path, n)
	f.log.ConfirmsSynced = f.log.Flush == FlushSync
}

func (f logFlush) encode() *yaml.Node {
	if f.log.Flush == FlushSync && !f.log.ConfirmsSynced {
		return nil
	}
	return enumOf(&f.log.Flush).encode()
}

var booleans = map[string]bool{
	"true": true, "yes": true, "on": true, "1": true,
	"false": false, "no": false, "off": false, "0": false,
}

// flag is one of booleans, in any letter case, with or without quotes.
type flag struct{ at *bool }

func flagOf(at *bool) value { return flag{at} }

func (f flag) decode(d *decoder, path string, n *yaml.Node) {
	enabled, known := booleans[keyword(n)]
	if !known || (!isLiteral(n) && n.ShortTag() != "!!bool") {
		d.fail(path, "is %s; write true or false", kindOf(n))
		return
	}
	*f.at = enabled
}

func (f flag) encode() *yaml.Node { return scalar("!!bool", strconv.FormatBool(*f.at)) }

// optionalFlag is a flag that is written only when true.
type optionalFlag struct{ flag }

func optionalFlagOf(at *bool) value { return optionalFlag{flag{at}} }

func (f optionalFlag) encode() *yaml.Node {
	if !*f.at {
		return nil
	}
	return f.flag.encode()
}

// negatedFlag is a flag that is true by default, and is written only when false. Its field has the opposite value.
type negatedFlag struct{ off *bool }

func negatedFlagOf(off *bool) value { return negatedFlag{off} }

func (f negatedFlag) decode(d *decoder, path string, n *yaml.Node) {
	on := !*f.off
	flag{&on}.decode(d, path, n)
	*f.off = !on
}

func (f negatedFlag) encode() *yaml.Node {
	if !*f.off {
		return nil
	}
	return flag{new(false)}.encode()
}

// optionalInteger is an integer that is not written if it is zero.
type optionalInteger struct{ integer[int] }

func optionalIntegerOf(at *int) value { return optionalInteger{integer[int]{at}} }

func (i optionalInteger) encode() *yaml.Node {
	if *i.at == 0 {
		return nil
	}
	return i.integer.encode()
}

// optionalSize is a size that is not written if it is zero.
type optionalSize struct {
	value
	at *Bytes
}

func optionalSizeOf(at *Bytes) value { return optionalSize{sizeOf(at), at} }

func (s optionalSize) encode() *yaml.Node {
	if *s.at == 0 {
		return nil
	}
	return s.value.encode()
}

// wholeNumber matches 4, +4, 4.0 and 4_000. It does not match 010, which may be octal, or 4.000 and 4,000, which depend
// on the locale.
var wholeNumber = regexp.MustCompile(`^[-+]?(0|[1-9]\d*(_\d{3})*)(\.0)?$`)

// integer is a wholeNumber, with or without quotes.
type integer[T int | int64] struct{ at *T }

func integerOf[T int | int64](at *T) value { return integer[T]{at} }

func (i integer[T]) decode(d *decoder, path string, n *yaml.Node) {
	written := strings.TrimSpace(n.Value)
	digits := strings.ReplaceAll(strings.TrimSuffix(written, ".0"), "_", "")
	number, err := strconv.ParseInt(digits, 10, 64)
	fits := err == nil && int64(T(number)) == number
	switch {
	case isLiteral(n) && wholeNumber.MatchString(written) && fits:
		*i.at = T(number)
	case n.ShortTag() == "!!int", n.ShortTag() == "!!float":
		d.fail(path, "%s is not a whole number in plain digits", quote(n.Value))
	default: // text may come from a reference to a secret, so it is not repeated
		d.fail(path, "is %s, not a whole number in plain digits", kindOf(n))
	}
}

func (i integer[T]) encode() *yaml.Node { return scalar("!!int", strconv.FormatInt(int64(*i.at), 10)) }

// size is a number of bytes, with a unit or without.
type size struct{ at *Bytes }

func sizeOf(at *Bytes) value { return size{at} }

func (s size) decode(d *decoder, path string, n *yaml.Node) {
	if !isLiteral(n) {
		d.fail(path, "is %s, not a size; write e.g. 16MiB", kindOf(n))
		return
	}
	b, err := ParseBytes(n.Value)
	if err != nil {
		d.fail(path, "%v", err)
		return
	}
	*s.at = b
}

func (s size) encode() *yaml.Node {
	text := s.at.String()
	if text == strconv.FormatInt(int64(*s.at), 10) {
		return scalar("!!int", text)
	}
	return textNode(text)
}

// span is a duration, with a unit unless it is 0.
type span struct {
	at *time.Duration
	// positive rejects zero, which would be mistaken for an absent field.
	positive bool
}

func spanOf(at *time.Duration) value         { return span{at: at} }
func positiveSpanOf(at *time.Duration) value { return span{at: at, positive: true} }

func (s span) decode(d *decoder, path string, n *yaml.Node) {
	if !isLiteral(n) {
		d.fail(path, "is %s, not a duration; write e.g. 30s or 7d", kindOf(n))
		return
	}
	duration, err := ParseDuration(n.Value)
	switch {
	case err != nil:
		d.fail(path, "%v", err)
	case s.positive && duration == 0:
		d.fail(path, "%s is not allowed here; use a larger value or leave the field out", quote(n.Value))
	default:
		*s.at = time.Duration(duration)
	}
}

func (s span) encode() *yaml.Node {
	if s.positive && *s.at == 0 {
		return nil
	}
	return textNode(Duration(*s.at).String())
}

// isLiteral reports whether n is text, a number or a date.
func isLiteral(n *yaml.Node) bool {
	switch n.ShortTag() {
	case "!!str", "!!int", "!!float", "!!timestamp":
		return n.Kind == yaml.ScalarNode
	}
	return false
}

func scalar(tag, value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: value}
}
