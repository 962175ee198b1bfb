package filter

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxLength is the maximum length of an expression in bytes.
const maxLength = 4096

// Parse parses a filter expression. The error is an *Error.
func Parse(expression string) (*Filter, error) {
	if len(expression) > maxLength {
		return nil, &Error{At: 1, Near: excerpt(expression), Text: fmt.Sprintf("it has %d bytes, %d are allowed", len(expression), maxLength)}
	}
	p := &parser{text: expression}
	p.next()
	holds := p.or()
	if p.token.kind != end {
		p.fail("expected and, or, or the end of the filter")
	}
	if p.err != nil {
		return nil, p.err
	}
	return &Filter{holds}, nil
}

type tokenKind int8

const (
	end    tokenKind = iota
	word             // a keyword or header name
	quoted           // a header name in double quotes
	literal
	digits
	symbol
)

type token struct {
	kind tokenKind
	text string
	at   int // byte offset
}

// parser has one token of lookahead. After the first error, it sees only the end of input.
type parser struct {
	text  string
	at    int // the position after token
	token token
	err   error
}

func (p *parser) fail(text string) { p.failAt(p.token.at, text) }

func (p *parser) failAt(at int, text string) {
	if p.err == nil {
		p.err = &Error{At: utf8.RuneCountInString(p.text[:at]) + 1, Near: excerpt(p.text[at:]), Text: text}
	}
	p.at, p.token = len(p.text), token{at: len(p.text)}
}

// excerpt shortens text for an error message.
func excerpt(text string) string {
	const shown = 20
	if runes := []rune(text); len(runes) > shown {
		return string(runes[:shown]) + "…"
	}
	return text
}

// next scans the next token.
func (p *parser) next() {
	rest := strings.TrimLeftFunc(p.text[p.at:], unicode.IsSpace)
	start := len(p.text) - len(rest)
	p.at, p.token = start, token{at: start}
	if rest == "" {
		return
	}
	first, _ := utf8.DecodeRuneInString(rest)
	switch {
	case first == '\'' || first == '"':
		p.quotes(rest, first)
	case unicode.IsLetter(first) || first == '_' || first == '$':
		p.take(word, rest, func(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("_$.", c) })
	case isDigit(first) || strings.ContainsRune("+-.", first):
		p.digits(rest)
	default:
		for _, s := range []string{"<=", ">=", "<>", "!=", "<", ">", "=", "(", ")", ","} {
			if strings.HasPrefix(rest, s) {
				p.token.kind, p.token.text = symbol, s
				p.at = start + len(s)
				return
			}
		}
		p.fail("unexpected character; put header names with special characters in double quotes")
	}
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

func (p *parser) take(kind tokenKind, rest string, fits func(rune) bool) {
	length := strings.IndexFunc(rest, func(c rune) bool { return !fits(c) })
	if length < 0 {
		length = len(rest)
	}
	p.token.kind, p.token.text = kind, rest[:length]
	p.at += length
}

// digits scans a number with an optional sign and exponent.
func (p *parser) digits(rest string) {
	before := ' '
	p.take(digits, rest, func(c rune) bool {
		sign := strings.ContainsRune("+-", c) && strings.ContainsRune(" eE", before) // of the number or its exponent
		before = c
		return sign || isDigit(c) || c == '.' || unicode.IsLetter(c)
	})
	if _, ok := float(p.token.text); !ok {
		p.fail("invalid number; put strings in single quotes")
	}
}

// quotes scans a quoted string, in which a doubled quote is an escaped quote.
func (p *parser) quotes(rest string, quote rune) {
	q := string(quote)
	var b strings.Builder
	for at := 1; ; {
		length := strings.Index(rest[at:], q)
		if length < 0 {
			p.fail("its closing quote is missing")
			return
		}
		b.WriteString(rest[at : at+length])
		at += length + 1
		if !strings.HasPrefix(rest[at:], q) {
			p.token.kind, p.token.text = literal, b.String()
			p.at += at
			break
		}
		b.WriteString(q)
		at++
	}
	if quote == '"' {
		p.token.kind = quoted
		if p.token.text == "" {
			p.fail("empty header name")
		}
	}
}

// keywords must be double-quoted to be used as header names.
var keywords = map[string]bool{
	"and": true, "or": true, "not": true, "in": true, "between": true, "like": true, "escape": true, "is": true,
	"null": true, "true": true, "false": true,
}

// peek reports whether the next token is the given keyword or symbol.
func (p *parser) peek(text string) bool {
	switch p.token.kind {
	case word:
		return strings.EqualFold(p.token.text, text)
	case symbol:
		return p.token.text == text
	}
	return false
}

// accept consumes the next token if it is the given keyword or symbol.
func (p *parser) accept(text string) bool {
	seen := p.peek(text)
	if seen {
		p.next()
	}
	return seen
}

func (p *parser) expect(text string) {
	if !p.accept(text) {
		p.fail(text + " is missing")
	}
}

func (p *parser) or() condition {
	c := p.and()
	for p.accept("or") {
		c = either(c, p.and())
	}
	return c
}

func (p *parser) and() condition {
	c := p.not()
	for p.accept("and") {
		c = both(c, p.not())
	}
	return c
}

func (p *parser) not() condition {
	if p.accept("not") {
		return not(p.not())
	}
	if p.accept("(") {
		c := p.or()
		p.expect(")")
		return c
	}
	return p.predicate()
}

// predicate parses a comparison or a boolean operand.
func (p *parser) predicate() condition {
	a := p.operand()
	if p.token.kind == symbol && comparisons[p.token.text] != nil {
		operator := p.token.text
		p.next()
		return compares(a, operator, p.rightOperand())
	}
	if p.accept("is") {
		wanted := !p.accept("not")
		p.expect("null")
		return func(h Headers) truth { return is((a.of(h).kind == null) == wanted) }
	}
	if p.accept("not") {
		c := p.span(a)
		if c == nil {
			p.fail("expected in, between, like, contains, startswith or endswith after not")
			return nil
		}
		return not(c)
	}
	if c := p.span(a); c != nil {
		return c
	}
	if a.name == "" && a.value.kind != boolean {
		p.fail("a comparison is missing: =, <>, <, <=, >, >=, in, between, like or is null")
	}
	return func(h Headers) truth { return truthOf(a.of(h)) }
}

// span parses BETWEEN, IN, LIKE or a string operator. It returns nil if none follows.
func (p *parser) span(a operand) condition {
	switch {
	case p.accept("between"):
		low := p.rightOperand()
		p.expect("and")
		return both(compares(a, ">=", low), compares(a, "<=", p.rightOperand()))
	case p.accept("in"):
		p.expect("(")
		c := compares(a, "=", p.rightOperand())
		for p.accept(",") {
			c = either(c, compares(a, "=", p.rightOperand()))
		}
		p.expect(")")
		return c
	case p.accept("like"):
		return matchesText(a, p.pattern().matches)
	case p.accept("contains"):
		return p.stringOperator(a, strings.Contains)
	case p.accept("startswith"):
		return p.stringOperator(a, strings.HasPrefix)
	case p.accept("endswith"):
		return p.stringOperator(a, strings.HasSuffix)
	}
	return nil
}

// stringOperator parses the string after CONTAINS, STARTSWITH or ENDSWITH.
func (p *parser) stringOperator(a operand, has func(s, part string) bool) condition {
	part := p.token
	if part.kind != literal {
		p.fail("expected a string in single quotes")
	}
	p.next()
	return matchesText(a, func(s string) bool { return has(s, part.text) })
}

// rightOperand parses the right side of a comparison. It rejects double quotes, which are most likely a mistyped
// string: a filter that never matches would make its group skip every message.
func (p *parser) rightOperand() operand {
	if p.token.kind == quoted {
		p.fail("put strings in single quotes; a header name in double quotes must be on the left")
	}
	return p.operand()
}

func (p *parser) operand() operand {
	t := p.token
	switch {
	case t.kind == quoted:
		p.next()
		return operand{name: t.text}
	case t.kind == literal:
		p.next()
		return operand{value: value{text, t.text}}
	case t.kind == digits:
		p.next()
		return operand{value: value{number, t.text}}
	case p.accept("true") || p.accept("false"):
		return operand{value: value{boolean, t.text}}
	case t.kind == word && !keywords[strings.ToLower(t.text)]:
		p.next()
		return operand{name: t.text}
	}
	p.fail("expected a header name, a number, or a string in single quotes")
	return operand{}
}

// pattern parses the pattern after LIKE.
func (p *parser) pattern() (l like) {
	t := p.token
	if t.kind != literal {
		p.fail("expected a pattern in single quotes, such as 'A%'")
		return nil
	}
	p.next()
	escape := rune(-1)
	if p.accept("escape") {
		if p.token.kind != literal || utf8.RuneCountInString(p.token.text) != 1 {
			p.fail("expected one character in single quotes")
			return nil
		}
		escape, _ = utf8.DecodeRuneInString(p.token.text)
		p.next()
	}
	escaped := false
	for _, c := range t.text {
		switch {
		case !escaped && c == escape:
			escaped = true
			continue
		case escaped:
			l = append(l, patternChar{is: c})
		default:
			l = append(l, patternChar{is: c, any: c == '_', many: c == '%'})
		}
		escaped = false
	}
	if escaped {
		p.failAt(t.at, "the pattern ends with an escape character")
	}
	return l
}
