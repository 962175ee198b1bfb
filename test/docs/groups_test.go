package docs

import (
	"context"
	"time"

	"geomq/internal/admin/api"
)

// The following methods implement api.GroupService.
func (fullBackend) Groups(context.Context) ([]api.Group, error) {
	return []api.Group{{Name: "BILLING", MaxDeliver: 5, Parts: []api.GroupPart{{Log: "ORDERS@us-east", Region: "eu-west"}}}}, nil
}

func (fullBackend) LastBackup() time.Time { return time.Now() }

func (fullBackend) CreateGroup(context.Context, api.CreateGroupRequest, api.Report) (api.Outcome, error) {
	return api.Outcome{}, api.ErrRefused
}

func (fullBackend) DeleteGroup(context.Context, api.DeleteGroupRequest, api.Report) (api.Outcome, error) {
	return api.Outcome{}, api.ErrRefused
}

func (fullBackend) ResetGroup(context.Context, api.ResetGroupRequest, api.Report) (api.Outcome, error) {
	return api.Outcome{}, api.ErrRefused
}

func (fullBackend) RepublishDead(context.Context, api.RepublishDeadRequest, api.Report) (api.Outcome, error) {
	return api.Outcome{}, api.ErrRefused
}

func (fullBackend) DeadLetters(context.Context, string, int) ([]api.DeadLetter, error) {
	return nil, nil
}
