package apiserver

import (
	"context"
	"fmt"

	"geomq/internal/admin/api"
)

// backendAs returns backend as the optional interface T. If backend does not implement T, the error wraps ErrNotReady.
func backendAs[T any](backend any) (T, error) {
	service, ok := backend.(T)
	if !ok {
		return service, fmt.Errorf("%w: %s", api.ErrNotReady, unsupportedText(&service))
	}
	return service, nil
}

// unsupportedText describes a node that lacks the interface to which service points.
func unsupportedText(service any) string {
	switch service.(type) {
	case *api.Operator:
		return "this node does not accept operations"
	case *api.Archive:
		return "this node has no ledger or control logs"
	case *api.BackupSource:
		return "this node has nothing to back up"
	case *api.BucketService:
		return "this node does not manage multi-region buckets"
	case *api.ConnectionLister:
		return "this node does not list its clients"
	case *api.ConnectivityChecker:
		return "this node does not support connectivity checks"
	case *api.DelayedService, *api.BacklogCounter:
		return "this node does not handle delayed messages"
	case *api.Drainer:
		return "this node's broker can't be drained"
	case *api.GroupService, *api.GroupAdopter, *api.GroupRecoverer, *api.DeadLetterDropper:
		return "this node does not manage consumer groups"
	case *api.MemberLister:
		return "this node does not list the members of groups"
	case *api.MessageService:
		return "this node does not serve messages"
	case *api.Migrator:
		return "this node cannot migrate streams"
	case *api.Retirer:
		return "this node cannot retire logs"
	case *api.Tracer:
		return "this node cannot search for messages"
	}
	return "this node does not support the request"
}

// ifImplements adapts a method of the optional interface T to an operation.
func ifImplements[T any, O api.Operation](method func(T, context.Context, O, api.Report) (api.Outcome, error)) runFunc[O] {
	return func(operator api.Operator, ctx context.Context, op O, report api.Report) (api.Outcome, error) {
		service, err := backendAs[T](operator)
		if err != nil {
			return api.Outcome{}, err
		}
		return method(service, ctx, op, report)
	}
}

// promote runs a PromoteRequest. Without an election it is refused, because a retry cannot succeed.
func promote(operator api.Operator, ctx context.Context, op api.PromoteRequest, report api.Report) (api.Outcome, error) {
	promoter, ok := operator.(api.Promoter)
	if !ok {
		return api.Outcome{}, fmt.Errorf("%w: the nodes of %s do not elect a master", api.ErrRefused, op.Region)
	}
	return promoter.Promote(ctx, op, report)
}
