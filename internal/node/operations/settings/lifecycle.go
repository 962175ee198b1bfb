package settings

import (
	"context"

	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Lifecycle implements lifecycle.Feature for users, which each node reads from its own file.
type Lifecycle struct {
	Users *Users // nil without a users file
}

// Name implements lifecycle.Feature.
func (Lifecycle) Name() string { return "users" }

// HandOver implements lifecycle.Feature. Users are not replicated.
func (Lifecycle) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. Users do not depend on any log.
func (Lifecycle) Recovery(*logs.Log) string { return "" }

// Assess implements lifecycle.Feature.
func (l Lifecycle) Assess(_ context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	switch {
	case l.Users == nil:
	case op.Kind == lifecycle.RegionAdd:
		all = append(all, lifecycle.Noticef("users are not replicated: copy the users file to the nodes of %s", op.Region))
	case op.Kind == lifecycle.RegionDrain, op.Kind == lifecycle.RegionRemove, op.Kind == lifecycle.RegionRebuild:
		all = append(all, lifecycle.Noticef("clients of %s can only fail over to regions whose users file lists them", op.Region))
	}
	return all, nil
}
