package api

import (
	"errors"
	"fmt"
	"reflect"
)

// Handlers connects the routes of the admin API to the features that serve them. A handler is a function, and its type
// identifies it: an [OperationHandler] for a request, or the function type of a query, such as [ListGroups].
//
// Features register their handlers while the node starts. The server then looks each one up once, so Handlers needs no
// lock. The handlers themselves must be safe for concurrent use. The zero value is ready to use.
type Handlers struct {
	// Fallback, if not nil, supplies a handler for each type that has none. It is for tests, which need only a few.
	Fallback func(reflect.Type) any

	byType map[reflect.Type]any
	errs   []error
}

// Handle registers a handler of type F:
//
//	api.Handle[api.ListGroups](h, coordinator.Groups)
func Handle[F any](h *Handlers, handler F) {
	key := reflect.TypeFor[F]()
	if h.byType[key] != nil {
		h.errs = append(h.errs, fmt.Errorf("%v is registered twice", key))
	}
	if h.byType == nil {
		h.byType = map[reflect.Type]any{}
	}
	h.byType[key] = handler
}

// HandleOperation is like Handle, and infers the type from the handler's request.
func HandleOperation[O Operation](h *Handlers, handler OperationHandler[O]) { Handle(h, handler) }

// Lookup returns the handler of type F. If there is none, it returns nil, and Err reports that.
func Lookup[F any](h *Handlers) F {
	key := reflect.TypeFor[F]()
	found := h.byType[key]
	if found == nil && h.Fallback != nil {
		found = h.Fallback(key)
	}
	handler, ok := found.(F)
	if !ok {
		h.errs = append(h.errs, fmt.Errorf("%v is not registered", key))
	}
	return handler
}

// Err returns an error that names each handler that was registered twice, or that Lookup did not find.
func (h *Handlers) Err() error { return errors.Join(h.errs...) }
