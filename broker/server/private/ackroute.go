package private

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// For each message of a client, the server searches the account's mappings, checks the client's permissions, and finds the
// subscribers. It caches the last two results by subject. Every acknowledgement has a subject of its own, so it misses these caches
// and evicts other subjects, which costs more than the consumer's own work.

const (
	ackPrefix = "$JS.ACK."
	// ackNumbers matches the tokens after the consumer's name: the delivery count, two sequences, the time and the backlog.
	ackNumbers = "*.*.*.*.*"
	// ackNames is the number of tokens before those.
	ackNames = 4
)

// publishedMessage has the offsets in a client of the fields that describe the message that it is publishing.
type publishedMessage struct{ subject, original, reply, delivered uintptr }

// ShortcutAcks maps the acknowledgements of an account's clients to one subject, and routes them from there under their original
// subjects. Permissions then apply to that subject, which clients must not be allowed to subscribe to.
//
// It must be called before the server starts, which must have neither routes nor leaf nodes: they would receive the mapped subject.
// After an error, the server routes acknowledgements as usual.
func ShortcutAcks(app *server.Account, subject string) error {
	listeners, err := ListenersOf(app)
	if err != nil {
		return err
	}
	matches, _ := reflect.TypeFor[server.SublistResult]().FieldByName("psubs") // ListenersOf has checked it
	subscriptionType := matches.Type.Elem().Elem()
	owner, ok := subscriptionType.FieldByName("client")
	if !ok || owner.Type.String() != "*server.client" {
		return fmt.Errorf("%w: a subscription has no field client", ErrUnsupported)
	}
	fields, err := publishedMessageOf(owner.Type.Elem())
	if err != nil {
		return err
	}
	subscribers, err := ackSubscribersOf(listeners.all)
	if err != nil {
		return err
	}
	sub, err := subscribeInternal(app, subject, func(_, client unsafe.Pointer, _ *server.Account, _, _ string, message []byte) {
		original := *(*[]byte)(unsafe.Add(client, fields.original))
		if !bytes.HasPrefix(original, []byte(ackPrefix)) { // the client has published to the subject itself
			return
		}
		reply := *(*[]byte)(unsafe.Add(client, fields.reply))
		*(*[]byte)(unsafe.Add(client, fields.subject)) = original
		delivered, _ := routeMessage(client, app, subscribers.match(original), message, nil, original, reply, 0)
		*(*bool)(unsafe.Add(client, fields.delivered)) = delivered
	})
	if err != nil {
		return err
	}
	// As for a service import, the server then takes the field "delivered" for the result, and reports "no responders".
	var isImport *bool
	if err := fieldPtr(reflect.NewAt(subscriptionType, sub).Elem(), "si", &isImport); err != nil {
		unsubscribeInternal(app, sub)
		return err
	}
	*isImport = true
	if err := app.AddMapping(ackPrefix+"*.*."+ackNumbers, subject); err != nil {
		return err
	}
	return tryLastMappingFirst(app)
}

// tryLastMappingFirst moves an account's newest mapping to the front. The server uses the first one that matches.
func tryLastMappingFirst(app *server.Account) error {
	account := reflect.ValueOf(app).Elem()
	var mu *sync.RWMutex
	mappings := field(account, "mappings")
	if err := fieldPtr(account, "mu", &mu); err != nil || mappings.Kind() != reflect.Slice {
		return fmt.Errorf("%w: an account has no fields mu and mappings", ErrUnsupported)
	}
	mu.Lock()
	defer mu.Unlock()
	swap := reflect.Swapper(mappings.Interface())
	for i := mappings.Len() - 1; i > 0; i-- {
		swap(i, i-1)
	}
	return nil
}

func publishedMessageOf(clientType reflect.Type) (publishedMessage, error) {
	client := reflect.New(clientType)
	args := field(client.Elem(), "pa")
	if args.Kind() != reflect.Struct {
		return publishedMessage{}, ErrUnsupported
	}
	var subject, original, reply *[]byte
	var delivered *bool
	err := errors.Join(fieldPtr(args, "subject", &subject), fieldPtr(args, "mapped", &original), fieldPtr(args, "reply", &reply),
		fieldPtr(args, "delivered", &delivered))
	base := client.Pointer()
	return publishedMessage{
		subject: uintptr(unsafe.Pointer(subject)) - base, original: uintptr(unsafe.Pointer(original)) - base,
		reply: uintptr(unsafe.Pointer(reply)) - base, delivered: uintptr(unsafe.Pointer(delivered)) - base,
	}, err
}

// ackSubscribers finds the subscribers of acknowledgements without filling the cache of an account's Sublist.
type ackSubscribers struct {
	all  *server.Sublist
	root *trieLevel // guarded by the lock of all
	// generation is incremented atomically by each change of all.
	generation *uint64
	last       atomic.Pointer[ackMatch]
}

// ackMatch has the subscribers of all acknowledgements to one consumer, in one generation of the Sublist.
type ackMatch struct {
	generation uint64
	pattern    []byte // the names, and ackNumbers
	result     *server.SublistResult
}

// trieLevel has the layout of a level in a Sublist's tree of subjects, and trieNode that of the beginning of a node.
type (
	trieLevel struct {
		literal  map[string]*trieNode
		wildcard *trieNode
	}
	trieNode struct{ next *trieLevel }
)

func ackSubscribersOf(all *server.Sublist) (*ackSubscribers, error) {
	if all == nil {
		return nil, ErrUnsupported
	}
	root := field(reflect.ValueOf(all).Elem(), "root")
	if root.Kind() != reflect.Pointer || !isTrieLevel(root.Type().Elem()) {
		return nil, fmt.Errorf("%w: a sublist's field root is not the expected tree", ErrUnsupported)
	}
	s := &ackSubscribers{all: all, root: (*trieLevel)(root.UnsafePointer())}
	return s, fieldPtr(reflect.ValueOf(all).Elem(), "genid", &s.generation)
}

func isTrieLevel(level reflect.Type) bool {
	if level.Kind() != reflect.Struct || level.NumField() < 2 {
		return false
	}
	literal, wildcard := level.Field(0), level.Field(1)
	if wildcard.Name != "pwc" || wildcard.Type.Kind() != reflect.Pointer || literal.Type != reflect.MapOf(reflect.TypeFor[string](), wildcard.Type) {
		return false
	}
	node := wildcard.Type.Elem()
	return node.Kind() == reflect.Struct && node.NumField() > 0 && node.Field(0).Type == reflect.PointerTo(level)
}

// match returns the subscribers of an ack subject.
//
// Usually all acknowledgements to a consumer have the same subscribers, so one cached result serves them. A subscription such as
// $JS.ACK.*.*.2.> is the exception, because it selects them by a number.
func (s *ackSubscribers) match(subject []byte) *server.SublistResult {
	numbers := subject
	for range ackNames {
		numbers = numbers[bytes.IndexByte(numbers, '.')+1:]
	}
	if !isNumeric(numbers) {
		return s.all.MatchBytes(subject)
	}
	names := subject[:len(subject)-len(numbers)]
	generation := atomic.LoadUint64(s.generation) // first, so that a concurrent change outdates the result
	if last := s.last.Load(); last != nil && last.generation == generation && bytes.HasPrefix(last.pattern, names) {
		return last.result
	}

	s.all.RLock()
	selected := s.root.selectsByNumber(names)
	s.all.RUnlock()
	if selected {
		return s.all.MatchBytes(subject)
	}
	match := &ackMatch{generation: generation, pattern: slices.Concat(names, []byte(ackNumbers))}
	match.result = s.all.MatchBytes(match.pattern)
	s.last.Store(match)
	return match.result
}

// isNumeric reports whether text has only digits and dots.
func isNumeric[T string | []byte](text T) bool {
	for i := range len(text) {
		if c := text[i]; c != '.' && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// selectsByNumber reports whether a subscription below l matches names, each of which ends with a dot, and then has a number.
func (l *trieLevel) selectsByNumber(names []byte) bool {
	if l == nil {
		return false
	}
	name, rest, isName := bytes.Cut(names, []byte("."))
	if isName {
		if node := l.literal[string(name)]; node != nil && node.next.selectsByNumber(rest) {
			return true
		}
	} else {
		for token := range l.literal {
			if isNumeric(token) {
				return true
			}
		}
	}
	return l.wildcard != nil && l.wildcard.next.selectsByNumber(rest)
}
