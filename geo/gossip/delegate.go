package gossip

import (
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// delegate receives memberlist's callbacks. memberlist holds its lock during them, so they must not block or call into
// it.
type delegate struct{ members *Members }

// NodeMeta returns this node's metadata. It is called at startup and after every update.
func (d delegate) NodeMeta(int) []byte {
	return encodeMeta(d.members.self(), d.members.number.Load())
}

// geomq gossips no custom messages or state.
func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

// NotifyJoin and NotifyUpdate report a live member and its metadata.
func (d delegate) NotifyJoin(n *memberlist.Node)   { d.members.onAlive(n.Name, nodeAddr(n), n.Meta) }
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.members.onAlive(n.Name, nodeAddr(n), n.Meta) }

// NotifyLeave reports a member that left or was declared dead.
func (d delegate) NotifyLeave(n *memberlist.Node) { d.members.ended(n.Name) }

// nodeAddr returns n's address, or zero if it is invalid.
func nodeAddr(n *memberlist.Node) netip.AddrPort {
	ip, ok := netip.AddrFromSlice(n.Addr)
	if !ok {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip.Unmap(), n.Port)
}
