package configs

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
)

// GossipKey is the base64 key that encrypts gossip. It is printed, logged and encoded as "(hidden)". Only Marshal
// writes its value.
type GossipKey string

// Bytes returns the decoded key of 16, 24 or 32 bytes, or nil if it is not set. The error wraps ErrGossipKey and does
// not include the key.
func (k GossipKey) Bytes() ([]byte, error) {
	if k == "" {
		return nil, nil
	}
	// DecodeString skips line ends; a key is one line.
	if strings.ContainsAny(string(k), "\r\n") {
		return nil, fmt.Errorf("%w: it spans several lines", ErrGossipKey)
	}
	raw, err := base64.StdEncoding.Strict().DecodeString(string(k))
	if err != nil {
		return nil, fmt.Errorf("%w: it is not base64; generate one with: head -c 32 /dev/urandom | base64", ErrGossipKey)
	}
	switch len(raw) {
	case 16, 24, 32:
		return raw, nil
	}
	return nil, fmt.Errorf("%w: it has %d bytes, not 16, 24 or 32; generate one with: head -c 32 /dev/urandom | base64",
		ErrGossipKey, len(raw))
}

// Derived returns the secret from which all of the deployment's passwords are derived. Without a key, which is allowed
// only on loopback, it prevents mistakes but not attacks.
func (k GossipKey) Derived() ([]byte, error) {
	key, err := k.Bytes()
	if err != nil {
		return nil, fmt.Errorf("gossip.key: %w", err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("geomq deployment"))
	return mac.Sum(nil), nil
}

// String returns "(hidden)", or "" if the key is not set.
func (k GossipKey) String() string { return Secret(k).String() }

// GoString hides the key from %#v.
func (k GossipKey) GoString() string { return fmt.Sprintf("configs.GossipKey(%q)", k.String()) }

// MarshalText hides the key from JSON.
func (k GossipKey) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// keyIn returns the only line of a key file that is neither blank nor a comment (#).
func keyIn(text string) (GossipKey, error) {
	var key GossipKey
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
		case key != "":
			return "", fmt.Errorf("%w: the file has more than one line that is not a comment", ErrGossipKey)
		default:
			key = GossipKey(line)
		}
	}
	if key == "" {
		return "", fmt.Errorf("%w: the file contains no key; generate one with: head -c 32 /dev/urandom | base64", ErrGossipKey)
	}
	_, err := key.Bytes()
	return key, err
}

// withoutComments extracts the key if k is the content of a key file, as from ${file:PATH}.
func withoutComments(k GossipKey) GossipKey {
	if strings.Contains(string(k), "\n") {
		if key, err := keyIn(string(k)); err == nil {
			return key
		}
	}
	return k
}
