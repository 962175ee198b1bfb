package readme

import (
	"context"

	"geomq/admin"
)

// The following methods implement admin.GroupKeeper.
func (everything) Groups(context.Context) ([]admin.Group, error) {
	return []admin.Group{{Name: "BILLING", Parts: []admin.GroupPart{{Log: "ORDERS@us-east", Region: "eu-west"}}}}, nil
}

func (everything) CreateGroup(context.Context, admin.CreateGroupOrder, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (everything) DeleteGroup(context.Context, admin.DeleteGroupOrder, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (everything) ResetGroup(context.Context, admin.ResetGroupOrder, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (everything) RepublishDead(context.Context, admin.RepublishDeadOrder, admin.Report) (admin.Outcome, error) {
	return admin.Outcome{}, admin.ErrRefused
}

func (everything) DeadLetters(context.Context, string, int) ([]admin.DeadLetter, error) {
	return nil, nil
}
