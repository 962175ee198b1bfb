package client

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// maxToken is the maximum token length in bytes. A subject shares the 4,096-byte NATS control line with the reply
	// subject, and geomq adds prefixes to it.
	maxToken = 200
	// truncationMarker separates the prefix of a long text from its hash. It cannot be confused with an escape, which
	// has two hexadecimal digits after the '%'.
	truncationMarker = "%~"
	// emptyToken encodes the empty string.
	emptyToken        = "%"
	truncationHashLen = 16
	upperHex          = "0123456789ABCDEF"
)

// Token encodes text as a single subject token. Letters of any script, digits and most punctuation are unchanged. '%',
// '.', '*', '>', a leading '$', white space, control characters and invalid UTF-8 are escaped as %XX for each byte. The
// empty string becomes "%".
//
// Different texts have different tokens. A token that would exceed 200 bytes is truncated and followed by "%~" and 128
// bits of the text's SHA-256, so it is unique unless the hash collides.
//
// A log preserves the order of one producer's messages on one subject, so the token can serve as an ordering key.
func Token(text string) string {
	if text == "" {
		return emptyToken
	}
	var b strings.Builder
	fits := 0 // length of the prefix to keep if the token is truncated
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		appendRune(&b, text[i:i+size], r, i == 0)
		i += size
		if b.Len() <= maxToken-len(truncationMarker)-2*truncationHashLen {
			fits = b.Len()
		}
	}
	if b.Len() <= maxToken {
		return b.String()
	}
	sum := sha256.Sum256([]byte(text))
	return b.String()[:fits] + truncationMarker + hex.EncodeToString(sum[:truncationHashLen])
}

// appendRune writes one character of a token, escaping it if necessary.
func appendRune(b *strings.Builder, raw string, r rune, first bool) {
	if plain(r, len(raw)) && (r != '$' || !first) {
		b.WriteString(raw)
		return
	}
	for i := range len(raw) {
		b.WriteByte('%')
		b.WriteByte(upperHex[raw[i]>>4])
		b.WriteByte(upperHex[raw[i]&15])
	}
}

// plain reports whether a character needs no escaping.
func plain(r rune, size int) bool {
	switch r {
	case '%', '.', '*', '>', ' ':
		return false
	case utf8.RuneError:
		return size > 1 // a literal U+FFFD, not invalid UTF-8
	}
	return unicode.IsPrint(r)
}

// Untoken reverses Token. The error wraps ErrCutToken if the token was truncated, and ErrToken if Token cannot have
// produced it.
func Untoken(token string) (string, error) {
	if token == emptyToken {
		return "", nil
	}
	if strings.Contains(token, truncationMarker) {
		return "", fmt.Errorf("%w: %q", ErrCutToken, token)
	}
	text := make([]byte, 0, len(token))
	for i := 0; i < len(token); i++ {
		if token[i] != '%' {
			text = append(text, token[i])
			continue
		}
		if i+2 >= len(token) {
			return "", fmt.Errorf("%w: %q ends within an escape", ErrToken, token)
		}
		high, low := strings.IndexByte(upperHex, token[i+1]), strings.IndexByte(upperHex, token[i+2])
		if high < 0 || low < 0 {
			return "", fmt.Errorf("%w: %q contains %q", ErrToken, token, token[i:i+3])
		}
		text = append(text, byte(high<<4|low))
		i += 2
	}
	if Token(string(text)) != token {
		return "", fmt.Errorf("%w: %q is not the encoding of %q", ErrToken, token, text)
	}
	return string(text), nil
}
