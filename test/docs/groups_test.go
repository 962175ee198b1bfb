package docs

import (
	"context"
	"time"

	"geomq/admin"
)

// The following methods implement admin.GroupService.
func (fullBackend) Groups(context.Context) ([]admin.Group, error) {
	return []admin.Group{{Name: "BILLING", MaxDeliver: 5, Parts: []admin.GroupPart{{Log: "ORDERS@us-east", Region: "eu-west"}}}}, nil
}

func (fullBackend) LastBackup() time.Time { return time.Now() }

func (fullBackend) CreateGroup(context.Context, admin.CreateGroupRequest, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (fullBackend) DeleteGroup(context.Context, admin.DeleteGroupRequest, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (fullBackend) ResetGroup(context.Context, admin.ResetGroupRequest, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (fullBackend) RepublishDead(context.Context, admin.RepublishDeadRequest, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (fullBackend) DeadLetters(context.Context, string, int) ([]admin.DeadLetter, error) {
	return nil, nil
}
