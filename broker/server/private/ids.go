package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"unsafe"
)

// ID is the server's deduplication record for a message with a Nats-Msg-Id.
type ID struct {
	Text   string `server:"id"`
	Offset uint64 `server:"seq"`
	Stored int64  `server:"ts"`
}

// ids returns the address of the stream's deduplication records, which its ddMu guards.
func (s Stream) ids() (*map[string]*ID, error) {
	records := field(s.at.Elem(), "ddmap")
	if !records.IsValid() || records.Type().String() != "map[string]*server.ddentry" || !sameLayout(records.Type().Elem().Elem(), reflect.TypeFor[ID]()) {
		return nil, fmt.Errorf("%w: field ddmap has an unexpected layout", ErrUnsupported)
	}
	return (*map[string]*ID)(records.Addr().UnsafePointer()), nil
}

// Remember adds ids, oldest first, to the stream's deduplication records.
func (s Stream) Remember(ids []ID) error {
	var mu *sync.Mutex // guards first and known
	var first *int     // index of the oldest unexpired record in known
	err := errors.Join(fieldPtr(s.at.Elem(), "ddMu", &mu), fieldPtr(s.at.Elem(), "ddindex", &first))
	known := field(s.at.Elem(), "ddarr")
	if err != nil || !known.IsValid() || known.Type().String() != "[]*server.ddentry" || !sameLayout(known.Type().Elem().Elem(), reflect.TypeFor[ID]()) {
		return errors.Join(err, fmt.Errorf("%w: field ddarr has an unexpected layout", ErrUnsupported))
	}
	mu.Lock()
	defer mu.Unlock()
	all := (*[]unsafe.Pointer)(known.Addr().UnsafePointer())
	newer := (*all)[*first:] // keep these last: the server expires from the front and looks for in-flight IDs at the end
	*all, *first = nil, 0
	for i := range ids {
		if findID(s.at.UnsafePointer(), ids[i].Text) == nil {
			addID(s.at.UnsafePointer(), &ids[i])
		}
	}
	*all = append(*all, newer...)
	return nil
}
