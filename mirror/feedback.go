package mirror

import (
	"geomq/geo"
)

// With the messages in this file, a sink adapts a running session.
const (
	kindResize Kind = KindStreamEnd + 1 + iota
	kindReceipt
	kindRelayed
	// rest.go has the next two.
	kindRestingBeat
	kindWake
)

// resize replaces Hello.Credit and Hello.Frame for the rest of the session. It revokes no credit.
type resize struct {
	session Session
	credit  uint64
	frame   int
}

// receipt reports the uncompressed bytes that have arrived, whether or not they are applied. A source sends stored chunks only while receipts are punctual.
type receipt struct {
	session  Session
	received uint64
}

// relayed carries the position of a replica that pulls from the sink's region, directly or through further relays.
type relayed struct {
	session Session
	region  geo.Region
	last    geo.Offset
	relays  uint8 // including the sink's region
	flushed bool
}

func (*resize) Kind() Kind  { return kindResize }
func (*receipt) Kind() Kind { return kindReceipt }
func (*relayed) Kind() Kind { return kindRelayed }

func (m *resize) Of() Session  { return m.session }
func (m *receipt) Of() Session { return m.session }
func (m *relayed) Of() Session { return m.session }

func appendRelayed(dst []byte, m *relayed) []byte {
	dst = appendNumbers(dst, uint64(m.session), uint64(m.last))
	dst = append(dst, m.relays, byte(count(m.flushed)))
	return append(dst, m.region...)
}

func decodeResize(b []byte) Message {
	if len(b) != 3*8 || number(b, 2) > maxFrame {
		return nil
	}
	return &resize{session: Session(number(b, 0)), credit: number(b, 1), frame: int(number(b, 2))}
}

func decodeReceipt(b []byte) Message {
	if len(b) != 2*8 {
		return nil
	}
	return &receipt{session: Session(number(b, 0)), received: number(b, 1)}
}

func decodeRelayed(b []byte) Message {
	const fixed, maxRegion = 2*8 + 2, 63
	if len(b) <= fixed || len(b) > fixed+maxRegion || b[17] > 1 {
		return nil
	}
	return &relayed{
		session: Session(number(b, 0)), last: geo.Offset(number(b, 1)), relays: b[16], flushed: b[17] == 1, region: geo.Region(b[fixed:]),
	}
}
