package importer

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// keyOf returns the value of a field in a valid JSON object. path is matched as a literal field name first, and then as
// a dotted path. Strings are decoded; numbers and booleans are returned as written. If there is no usable key, detail
// gives the reason.
func keyOf(object []byte, path string) (key, detail string) {
	raw, ok := find(object, path)
	switch {
	case !ok:
		return "", "field " + path + " is missing"
	case raw[0] == '"':
		if err := json.Unmarshal(raw, &key); err != nil {
			return "", "field " + path + ": " + err.Error()
		}
		return key, ""
	case raw[0] == '{', raw[0] == '[', raw[0] == 'n':
		return "", "field " + path + " is " + kindOf(raw[0]) + "; a key is a string, a number or a boolean"
	}
	return string(raw), ""
}

func kindOf(first byte) string {
	switch first {
	case '{':
		return "an object"
	case '[':
		return "an array"
	}
	return "null"
}

// find follows path into object.
func find(object []byte, path string) ([]byte, bool) {
	if raw, ok := field(object, path); ok {
		return raw, true
	}
	head, rest, dotted := strings.Cut(path, ".")
	if !dotted {
		return nil, false
	}
	raw, ok := field(object, head)
	if !ok || raw[0] != '{' {
		return nil, false
	}
	return find(raw, rest)
}

// field returns the raw value of the last field with the given name. object must be valid JSON, which lets field skip
// values without parsing them.
func field(object []byte, name string) (value []byte, found bool) {
	rest := skipSpace(skipSpace(object)[1:])
	for rest[0] != '}' {
		label := rest[:valueEnd(rest)]
		rest = skipSpace(skipSpace(rest[len(label):])[1:])
		raw := rest[:valueEnd(rest)]
		if named(label, name) {
			value, found = raw, true
		}
		rest = skipSpace(rest[len(raw):])
		if rest[0] == ',' {
			rest = skipSpace(rest[1:])
		}
	}
	return value, found
}

// named reports whether a quoted JSON string equals name.
func named(label []byte, name string) bool {
	if bytes.IndexByte(label, '\\') < 0 && utf8.Valid(label) {
		return string(label[1:len(label)-1]) == name
	}
	var text string
	return json.Unmarshal(label, &text) == nil && text == name
}

// valueEnd returns the length of the value that b begins with. b is the rest of a valid object.
func valueEnd(b []byte) int {
	var state nesting
	if !state.step(b[0]) {
		return bytes.IndexAny(b, ",}"+jsonSpace)
	}
	end := 1
	for state.step(b[end]) {
		end++
	}
	return end + 1
}
