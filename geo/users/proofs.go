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

// ErrPassword goes to who chooses a password that can't be one; the text says why.
var ErrPassword = errors.New("not a password")

// Hash is what the users file keeps of a password.
func Hash(password string) (string, error) {
	if password == "" {
		return "", fmt.Errorf("%w: it is empty", ErrPassword)
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		return "", fmt.Errorf("%w: it has %d bytes, at most 72 fit", ErrPassword, len(password))
	}
	return string(hash), nil
}

// costOf is what a hash takes, 0 for what is none.
func costOf(hash string) int {
	cost, err := bcrypt.Cost([]byte(hash))
	if err != nil {
		return 0
	}
	return cost
}

// most bounds how many answers are remembered, of each kind.
const most = 1 << 16

// answers are what was computed of passwords, under a key that nobody else knows. Right and wrong ones are
// kept apart, so that guesses push out no right one. The name belongs to the question: else who asks for a
// password under two names would learn by the time whether both have the same hash, as strangers do.
type answers struct {
	secret [32]byte
	places chan struct{} // one for each that computes

	mu    sync.Mutex // guards known
	known map[bool]map[[32]byte]bool
}

var remembered = newAnswers()

func newAnswers() *answers {
	a := &answers{known: map[bool]map[[32]byte]bool{true: {}, false: {}}, places: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
	_, _ = rand.Read(a.secret[:]) // never fails
	return a
}

func matches(name, hash, password string) bool { return remembered.ask(name, hash, password) }

func (a *answers) ask(name, hash, password string) bool {
	mac := hmac.New(sha256.New, a.secret[:])
	fmt.Fprintf(mac, "%q %q %q", name, hash, password)
	key := [32]byte(mac.Sum(nil))
	if right, known := a.find(key); known {
		return right
	}
	a.places <- struct{}{}
	defer func() { <-a.places }()
	if right, known := a.find(key); known { // somebody asked the same meanwhile
		return right
	}
	right := bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	a.keep(key, right)
	return right
}

func (a *answers) find(key [32]byte) (right, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.known[true][key], a.known[true][key] || a.known[false][key]
}

func (a *answers) keep(key [32]byte, right bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	kept := a.known[right]
	for other := range kept {
		if len(kept) < most {
			break
		}
		delete(kept, other)
	}
	kept[key] = true
}

func signed(nkey, nonce, signature string) bool {
	sig, err := base64.RawURLEncoding.DecodeString(signature)
	if err != nil {
		sig, err = base64.StdEncoding.DecodeString(signature) // as some older clients write it
	}
	key, wrong := nkeys.FromPublicKey(nkey)
	return err == nil && wrong == nil && key.Verify([]byte(nonce), sig) == nil
}

// subject is a certificate's subject in one form, in whichever order its parts are.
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
