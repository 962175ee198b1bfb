package apiserver

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

func TestServerDoesNotStartWithoutAHandler(t *testing.T) {
	for _, missing := range []reflect.Type{
		reflect.TypeFor[api.OperationHandler[api.PurgeRequest]](),
		reflect.TypeFor[api.ListMessages](),
		reflect.TypeFor[api.ExportMessages](),
		reflect.TypeFor[api.ReadCopyDigests](), // ReadDigests has the same signature, and is registered
	} {
		cfg := configOf(&node{})
		others := cfg.Handlers.Fallback
		cfg.Handlers.Fallback = func(handler reflect.Type) any {
			if handler == missing {
				return nil
			}
			return others(handler)
		}
		checkRefused(t, cfg, missing.String()+" is not registered")
	}
}

func TestServerDoesNotStartWithADuplicateHandler(t *testing.T) {
	cfg := configOf(&node{})
	for range 2 {
		api.HandleOperation(cfg.Handlers, func(context.Context, api.PurgeRequest, api.Report) (api.Outcome, error) { return api.Outcome{}, nil })
	}
	checkRefused(t, cfg, "PurgeRequest] is registered twice")
}

func checkRefused(t *testing.T, cfg Config, want string) {
	t.Helper()
	s, err := New(cfg)
	if err == nil {
		s.Close()
	}
	if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
