package logstore

import (
	"strings"
	"testing"
)

// FuzzKeys checks that each key has exactly one encoding, which is a single subject token.
func FuzzKeys(f *testing.F) {
	for _, key := range []string{"", "%", "a.b", "ORDERS-0@us-east/3/17", "ä > *", "%2", "%25", strings.Repeat("x", 257)} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		token, err := keyToken(key)
		if (err != nil) != (len(key) > MaxKey) {
			t.Fatalf("%q: %v", key, err)
		}
		if err == nil {
			if again, err := tokenKey(token); err != nil || again != key {
				t.Fatalf("%q is written %q and read %q, %v", key, token, again, err)
			}
			if strings.ContainsAny(token, ".*> \t\r\n") || token == "" {
				t.Fatalf("%q is no token", token)
			}
		}
		if got, err := tokenKey(key); err == nil {
			if token, err := keyToken(got); err != nil || token != key {
				t.Fatalf("%q is read as %q, which is written %q", key, got, token)
			}
		}
	})
}
