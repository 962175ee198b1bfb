package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

// ErrUnsupported means that the server's internals do not have the expected layout.
var ErrUnsupported = errors.New("unsupported nats-server version")

// The server does not export its streams, so they are found by reflection, and every type is checked before use.

// Stream is a stream of the in-process server.
type Stream struct{ at reflect.Value }

// StreamOf does what the server's lookupStream does, and takes the same locks.
func StreamOf(s *server.Server, account, name string) (Stream, error) {
	jetStream, err := jetStreamOf(s, account)
	if err != nil {
		return Stream{}, err
	}
	stream, err := lockedField(jetStream, "streams", name)
	return Stream{stream}, err
}

func jetStreamOf(s *server.Server, account string) (reflect.Value, error) {
	found, err := s.LookupAccount(account)
	if err != nil {
		return reflect.Value{}, err
	}
	return lockedField(reflect.ValueOf(found), "js")
}

// Store returns the stream's message store.
func (s Stream) Store() (server.StreamStore, error) {
	found, err := lockedField(s.at, "store")
	if err != nil {
		return nil, err
	}
	store, ok := found.Interface().(server.StreamStore)
	if !ok {
		return nil, fmt.Errorf("%w: the store of a %s is a %s", ErrUnsupported, s.at.Type(), found.Type())
	}
	return store, nil
}

// StoreOf returns a stream's store, from which consumers are also served. It reflects purges and deletions and verifies
// checksums. It fails once its server has stopped or the stream is removed. Use AsMessage to read loaded messages.
func StoreOf(s *server.Server, account, stream string) (server.StreamStore, error) {
	if !layoutMatches() {
		return nil, fmt.Errorf("%w: StoreMsg has an unexpected layout", ErrUnsupported)
	}
	found, err := StreamOf(s, account, stream)
	if err != nil {
		return nil, err
	}
	return found.Store()
}

// StoreInfo returns a stream's configuration and state at about 1 % of the cost of a stream info request, or nil if a
// request is needed.
func StoreInfo(store server.StreamStore) *server.StreamInfo {
	at := reflect.ValueOf(store)
	if at.Kind() != reflect.Pointer || at.IsNil() {
		return nil
	}
	var cfg *server.FileStreamInfo
	mu := lockOf(at)
	if mu == nil || fieldPtr(at.Elem(), "cfg", &cfg) != nil {
		return nil
	}
	pollRLock(mu)
	info := &server.StreamInfo{Config: cfg.StreamConfig, Created: cfg.Created}
	mu.RUnlock()
	store.FastState(&info.State)
	return info
}

// lockedField returns a copy of a non-zero field of the struct that v points to, read under its lock "mu". With a key,
// it returns that element of the map in the field.
func lockedField(v reflect.Value, name string, key ...string) (reflect.Value, error) {
	none := reflect.Value{}
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return none, fmt.Errorf("%w: a %s has no fields", ErrUnsupported, v.Type())
	}
	mu, value := lockOf(v), field(v.Elem(), name)
	if mu == nil || !value.IsValid() {
		return none, fmt.Errorf("%w: %s has no lock or no %s", ErrUnsupported, v.Type(), name)
	}
	pollRLock(mu)
	defer mu.RUnlock()
	for _, k := range key {
		if value.Kind() != reflect.Map || value.Type().Key().Kind() != reflect.String {
			return none, fmt.Errorf("%w: %s of %s is not a map", ErrUnsupported, name, v.Type())
		}
		value = value.MapIndex(reflect.ValueOf(k))
	}
	if !value.IsValid() || value.IsZero() {
		return none, fmt.Errorf("%s of %s is empty", name, v.Type())
	}
	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	return copied, nil
}

// lockOf returns the lock "mu" of the struct that v points to, or nil.
func lockOf(v reflect.Value) *sync.RWMutex {
	lock := field(v.Elem(), "mu")
	if !lock.IsValid() || lock.Type() != reflect.TypeFor[sync.RWMutex]() {
		return nil
	}
	return lock.Addr().Interface().(*sync.RWMutex)
}

// fieldIndexes caches field lookups. The server's structs are large, and each check of a log's end needs several.
var fieldIndexes = struct {
	sync.RWMutex
	of map[fieldName][]int
}{of: map[fieldName][]int{}}

type fieldName struct {
	of   reflect.Type
	name string
}

// field returns a field of an addressable struct as if it were exported.
func field(v reflect.Value, name string) reflect.Value {
	fieldIndexes.RLock()
	index, known := fieldIndexes.of[fieldName{v.Type(), name}]
	fieldIndexes.RUnlock()
	if !known {
		found, ok := v.Type().FieldByName(name)
		if !ok {
			return reflect.Value{}
		}
		index = found.Index
		fieldIndexes.Lock()
		fieldIndexes.of[fieldName{v.Type(), name}] = index
		fieldIndexes.Unlock()
	}
	f := v.FieldByIndex(index)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// fieldPtr sets *at to the address of a struct's field, if it exists and has type T.
func fieldPtr[T any](v reflect.Value, name string, at **T) error {
	f := field(v, name)
	if !f.IsValid() || f.Type() != reflect.TypeFor[T]() {
		return fmt.Errorf("%w: %s has no field %s of the expected type", ErrUnsupported, v.Type(), name)
	}
	*at = (*T)(f.Addr().UnsafePointer())
	return nil
}

// Sender returns the stream's outbound queue. Messages sent after the stream is removed are lost.
func (s Stream) Sender() (Sender, error) {
	queue, err := lockedField(s.at, "outq")
	if err != nil {
		return Sender{}, err
	}
	if queue.Kind() != reflect.Pointer || queue.Type().Elem().Name() != "jsOutQ" {
		return Sender{}, fmt.Errorf("%w: field outq has type %s", ErrUnsupported, queue.Type())
	}
	return Sender{queue.UnsafePointer()}, nil
}
