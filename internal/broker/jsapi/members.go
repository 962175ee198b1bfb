package jsapi

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/broker/datadir"
)

// Member is a broker that counts for the quorum of the meta group.
type Member struct {
	ID string // in Raft groups
	// Name equals ID if this server has not been connected to the broker since it started.
	Name string
}

// Members returns the members of the meta group as this broker knows them, sorted by name. It is empty without a cluster.
func (c *Client) Members() (members []Member) {
	s := c.Server()
	status := s.Raftz(&server.RaftzOptions{AccountFilter: datadir.SystemAccount, GroupFilter: datadir.MetaGroup})
	if status == nil {
		return nil
	}
	group, ok := (*status)[datadir.SystemAccount][datadir.MetaGroup]
	if !ok {
		return nil
	}
	members = append(members, Member{group.ID, s.Name()})
	for id, peer := range group.Peers {
		members = append(members, Member{id, cmp.Or(peer.Name, id)})
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members
}

// FeasibleReplicas returns the number of copies to request for an existing stream. After a broker was removed, the others
// still have the former size in their configuration until they restart. JetStream would refuse the copies that they want.
func (c *Client) FeasibleReplicas(have, want int) int {
	if have > 1 && want > have && want > len(c.Members()) {
		return have
	}
	return want
}
