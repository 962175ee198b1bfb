package users

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"
)

// ErrPassword indicates an empty or overlong password.
var ErrPassword = errors.New("invalid password")

// Hash returns the bcrypt hash of a password for the users file.
func Hash(password string) (string, error) {
	if password == "" {
		return "", fmt.Errorf("%w: it is empty", ErrPassword)
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		return "", fmt.Errorf("%w: it has %d bytes, at most 72 are allowed", ErrPassword, len(password))
	}
	return string(hash), nil
}

// costOf returns the bcrypt cost of a hash, or 0 if it is invalid.
func costOf(hash string) int {
	cost, err := bcrypt.Cost([]byte(hash))
	if err != nil {
		return 0
	}
	return cost
}

// maxCached limits the cached successes, and separately the cached failures.
const maxCached = 1 << 16

// passwordCache caches bcrypt results under an HMAC with a random key. Successes and failures are stored separately, so
// that guesses cannot evict valid logins. The key includes the name; otherwise timing would reveal whether two names
// share a hash, as all unknown names do.
type passwordCache struct {
	secret [32]byte
	slots  chan struct{} // semaphore for bcrypt

	mu    sync.Mutex // guards known
	known map[bool]map[[32]byte]bool
}

var verified = newPasswordCache()

func newPasswordCache() *passwordCache {
	a := &passwordCache{known: map[bool]map[[32]byte]bool{true: {}, false: {}}, slots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
	_, _ = rand.Read(a.secret[:]) // never fails
	return a
}

func matches(name, hash, password string) bool { return verified.verify(name, hash, password) }

func (a *passwordCache) verify(name, hash, password string) bool {
	mac := hmac.New(sha256.New, a.secret[:])
	fmt.Fprintf(mac, "%q %q %q", name, hash, password)
	key := [32]byte(mac.Sum(nil))
	if valid, known := a.find(key); known {
		return valid
	}
	a.slots <- struct{}{}
	defer func() { <-a.slots }()
	if valid, known := a.find(key); known { // verified concurrently
		return valid
	}
	valid := bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	a.store(key, valid)
	return valid
}

func (a *passwordCache) find(key [32]byte) (valid, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.known[true][key], a.known[true][key] || a.known[false][key]
}

func (a *passwordCache) store(key [32]byte, valid bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	kept := a.known[valid]
	for other := range kept {
		if len(kept) < maxCached {
			break
		}
		delete(kept, other)
	}
	kept[key] = true
}

func signed(nkey, nonce, signature string) bool {
	sig, err := base64.RawURLEncoding.DecodeString(signature)
	if err != nil {
		sig, err = base64.StdEncoding.DecodeString(signature) // used by some older clients
	}
	key, wrong := nkeys.FromPublicKey(nkey)
	return err == nil && wrong == nil && key.Verify([]byte(nonce), sig) == nil
}

// subject returns a certificate subject in canonical form, with its attributes sorted.
func subject(text string) string {
	var parts []string
	begin := 0
	for i := range len(text) {
		if (text[i] == ',' || text[i] == '+') && (i == 0 || text[i-1] != '\\') {
			parts, begin = append(parts, text[begin:i]), i+1
		}
	}
	parts = append(parts, text[begin:])
	for i, part := range parts {
		kind, value, _ := strings.Cut(part, "=")
		parts[i] = strings.ToUpper(strings.TrimSpace(kind)) + "=" + strings.TrimSpace(value)
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}
