package apitest

import (
	"fmt"
	"reflect"

	"geomq/internal/admin/api"
)

// NewHandlers returns Handlers in which a test registers only what it needs. The other operations are passed to run.
// The other queries, and the operations if run is nil, fail with api.ErrNotReady.
func NewHandlers(run api.OperationHandler[api.Operation]) *api.Handlers {
	return &api.Handlers{Fallback: func(handler reflect.Type) any {
		isOperation := handler.NumIn() == 3 && handler.In(2) == reflect.TypeFor[api.Report]()
		return reflect.MakeFunc(handler, func(args []reflect.Value) []reflect.Value {
			if isOperation && run != nil {
				return reflect.ValueOf(run).Call(args)
			}
			return notReady(handler)
		}).Interface()
	}}
}

// notReady returns the results of a handler that a test has not registered.
func notReady(handler reflect.Type) (results []reflect.Value) {
	for out := range handler.Outs() {
		result := reflect.Zero(out)
		if result.Type() == reflect.TypeFor[error]() {
			result = reflect.ValueOf(fmt.Errorf("%w: the test has no %v", api.ErrNotReady, handler))
		}
		results = append(results, result)
	}
	return results
}
