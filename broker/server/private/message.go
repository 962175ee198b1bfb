package private

import (
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Message has the layout of server.StoreMsg, whose fields are unexported.
type Message struct {
	Subject  string `server:"subj"`
	Header   []byte `server:"hdr"`
	Body     []byte `server:"msg"`
	Buffer   []byte `server:"buf"` // backs Header and Body; reallocated if too short
	Sequence uint64 `server:"seq"`
	Time     int64  `server:"ts"`
}

// AsMessage exposes the fields of m. It is valid only if StoreOf has succeeded.
func AsMessage(m *server.StoreMsg) *Message { return (*Message)(unsafe.Pointer(m)) }

// SubjectBytes returns Subject without copying. The store allocates a subject for each loaded message.
func (m *Message) SubjectBytes() []byte {
	return unsafe.Slice(unsafe.StringData(m.Subject), len(m.Subject))
}

// layoutMatches reports whether Message matches the linked server's StoreMsg.
var layoutMatches = sync.OnceValue(func() bool {
	return sameLayout(reflect.TypeFor[server.StoreMsg](), reflect.TypeFor[Message]())
})

// sameLayout reports whether a has the field names in b's tags, with the same types and offsets. An
// unsafe.Pointer in b matches any pointer.
func sameLayout(a, b reflect.Type) bool {
	if a.Kind() != reflect.Struct || a.NumField() != b.NumField() || a.Size() != b.Size() {
		return false
	}
	for i := range a.NumField() {
		f, g := a.Field(i), b.Field(i)
		opaquePointer := f.Type.Kind() == reflect.Pointer && g.Type.Kind() == reflect.UnsafePointer
		typeMatches := f.Type == g.Type || opaquePointer
		if f.Name != g.Tag.Get("server") || f.Offset != g.Offset || !typeMatches {
			return false
		}
	}
	return true
}
