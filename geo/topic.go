package geo

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Topic is a NATS subject filter that a log captures, e.g. "orders.>".
type Topic string

// ParseTopic returns text as a Topic, or an error wrapping ErrTopic. Subjects
// of NATS ("$…", "_INBOX…") and of geomq ("geomq…") can't be captured, nor can
// everything (">", "*").
func ParseTopic(text string) (Topic, error) {
	if text == "" {
		return "", fmt.Errorf("%w: it is empty", ErrTopic)
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, isSpaceOrControl) {
		return "", fmt.Errorf("%w: %q contains white space or control characters", ErrTopic, text)
	}
	tokens := strings.Split(text, ".")
	for i, token := range tokens {
		switch {
		case token == "":
			return "", fmt.Errorf("%w: %q has an empty token", ErrTopic, text)
		case token == ">" && i < len(tokens)-1:
			return "", fmt.Errorf("%w: in %q '>' is not the last token", ErrTopic, text)
		}
	}
	switch first := tokens[0]; {
	case first == ">" || first == "*":
		return "", fmt.Errorf("%w: %q would capture NATS' own subjects; begin with a literal token", ErrTopic, text)
	case strings.HasPrefix(first, "$") || strings.HasPrefix(first, "_INBOX"):
		return "", fmt.Errorf("%w: %q belongs to NATS", ErrTopic, text)
	case strings.EqualFold(first, "geomq"):
		return "", fmt.Errorf("%w: %q belongs to geomq", ErrTopic, text)
	}
	return Topic(text), nil
}

func isSpaceOrControl(r rune) bool { return r <= ' ' || r == 0x7f }

// Overlaps reports whether any subject matches both t and u.
func (t Topic) Overlaps(u Topic) bool {
	a, b := string(t), string(u)
	moreA, moreB := true, true
	for moreA && moreB {
		var one, other string
		one, a, moreA = strings.Cut(a, ".")
		other, b, moreB = strings.Cut(b, ".")
		switch {
		case one == ">" || other == ">":
			return true
		case one != other && one != "*" && other != "*":
			return false
		}
	}
	return moreA == moreB
}

// Covers reports whether t captures every subject that u does.
func (t Topic) Covers(u Topic) bool {
	a, b := string(t), string(u)
	moreA, moreB := true, true
	for moreA && moreB {
		var one, other string
		one, a, moreA = strings.Cut(a, ".")
		other, b, moreB = strings.Cut(b, ".")
		switch {
		case one == ">":
			return true
		case other == ">":
			return false // u matches any number of further tokens, and t does not
		case one != "*" && one != other:
			return false
		}
	}
	return moreA == moreB
}

// Matches reports whether t captures the subject of a message. As in NATS, "*" and ">" are ordinary tokens in that subject.
func (t Topic) Matches(subject string) bool {
	filter := string(t)
	moreFilter, moreSubject := true, true
	for moreFilter && moreSubject {
		var wanted, token string
		wanted, filter, moreFilter = strings.Cut(filter, ".")
		token, subject, moreSubject = strings.Cut(subject, ".")
		switch {
		case wanted == ">":
			return true
		case wanted != "*" && wanted != token:
			return false
		}
	}
	return moreFilter == moreSubject
}
