package apiserver

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// clusterNode is a broker of us-east that knows the pending messages and the groups' problems only for the log that it
// leads.
type clusterNode struct {
	*node
	leads string
}

var laterStreams = []string{"A-LATER@us-east", "B-LATER@us-east", "C-LATER@us-east"}

func (n *clusterNode) Later(_ context.Context, name string, _ int) (list api.DelayedList, err error) {
	for i, stream := range laterStreams {
		switch {
		case !strings.HasPrefix(stream, name):
		case stream == n.leads:
			list.Waiting += 10
			list.Messages = append(list.Messages, api.DelayedMessage{Log: stream, Offset: 1, Due: time.Unix(int64(100-i), 0)})
		default:
			list.Missing = append(list.Missing, stream)
		}
	}
	return list, nil
}

func (n *clusterNode) handlers() *api.Handlers {
	h := n.node.handlers()
	api.Handle[api.ListDelayed](h, n.Later)
	api.Handle[api.ListGroups](h, n.Groups)
	return h
}

func (n *clusterNode) Groups(context.Context) ([]api.Group, error) {
	g := api.Group{Name: "billing"}
	for _, stream := range laterStreams {
		part := api.GroupPart{Log: stream, Region: "us-east"}
		if stream == n.leads {
			part.Problem, part.WaitsFor = "problem of "+stream, "predecessor of "+stream
		}
		g.Parts = append(g.Parts, part)
	}
	return []api.Group{g}, nil
}

// startCluster serves one broker for each stream, and returns their clients.
func startCluster(t *testing.T, streams ...string) (clients []*apiclient.Client) {
	var nodes []*clusterNode
	var members []api.Node
	for _, stream := range streams {
		n := &clusterNode{node: orders("us-east", 0), leads: stream}
		s := serve(t, n)
		nodes = append(nodes, n)
		members = append(members, api.Node{Region: "us-east", Name: stream, Admin: s.URL(), Answering: true})
		clients = append(clients, dial(t, s.URL()))
	}
	for i, n := range nodes {
		peers := slices.Clone(members)
		peers[i].Self = true
		n.mu.Lock()
		n.peers = peers
		n.mu.Unlock()
	}
	return clients
}

func TestEveryBrokerListsDelayedMessagesOfAllLogs(t *testing.T) {
	for _, client := range startCluster(t, laterStreams...) {
		list, err := client.Delayed(t.Context(), "", 2)
		if err != nil || list.Waiting != 30 || len(list.Missing) > 0 || len(list.Messages) != 2 {
			t.Fatalf("%+v, %v", list, err)
		}
		if list.Messages[0].Log != "C-LATER@us-east" || list.Messages[1].Log != "B-LATER@us-east" {
			t.Errorf("not the messages that are due first: %+v", list.Messages)
		}
	}
}

func TestDelayedListNamesLogsWithoutLeader(t *testing.T) {
	client := startCluster(t, laterStreams[:2]...)[0]
	list, err := client.Delayed(t.Context(), "", 100)
	if err != nil || list.Waiting != 20 || !slices.Equal(list.Missing, laterStreams[2:]) {
		t.Errorf("%+v, %v", list, err)
	}
	if list, err := client.Delayed(t.Context(), "C-LATER", 100); !errors.Is(err, api.ErrNotReady) {
		t.Errorf("a list that lacks all logs: %+v, %v", list, err)
	}
}

func TestEveryBrokerShowsGroupProblemsOfAllLogs(t *testing.T) {
	for _, client := range startCluster(t, laterStreams...) {
		groups, err := client.Groups(t.Context())
		if err != nil || len(groups) != 1 || len(groups[0].Parts) != len(laterStreams) {
			t.Fatalf("%+v, %v", groups, err)
		}
		for _, part := range groups[0].Parts {
			if part.Problem != "problem of "+part.Log || part.WaitsFor != "predecessor of "+part.Log {
				t.Errorf("%+v", part)
			}
		}
	}
}
