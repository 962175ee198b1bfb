package wire

// maxKeptBuffer is the largest read buffer that is kept after a large message.
const maxKeptBuffer = 4 << 20

// idleBuffer is the read buffer size of an idle connection. It is small because a process has several connections per
// log.
const idleBuffer = 4 << 10

// inbound decodes a byte stream into operations. The caller reads into free, passes the count to add, and calls next
// until it needs more input. An operation's slices are valid until the next call of free.
type inbound struct {
	buf        []byte
	start, end int // buf[start:end] is not decoded yet
	need       int // bytes needed from start before decoding again makes sense
	base       int // the buffer's size under load
	filled     bool
	maxMessage int
}

func newInbound(size, maxMessage int) *inbound {
	return &inbound{buf: make([]byte, min(size, idleBuffer)), base: size, maxMessage: maxMessage}
}

// next decodes one operation; o.kind is kindNone when more bytes are needed.
func (in *inbound) next(o *op) error {
	if in.pending() < in.need {
		o.kind = kindNone
		return nil
	}
	n, need, err := decode(in.buf[in.start:in.end], in.maxMessage, o)
	in.start += n
	in.need = need
	return err
}

// free returns non-empty space to read into. The buffer doubles only as bytes arrive, so a peer cannot force an
// allocation by announcing a large message.
func (in *inbound) free() []byte {
	in.compact()
	if in.end == len(in.buf) {
		in.move(2 * len(in.buf))
	}
	return in.buf[in.end:]
}

// compact resizes the buffer, or moves the undecoded bytes to its front, when that is cheap or necessary.
func (in *inbound) compact() {
	pending := in.pending()
	switch {
	case in.filled && len(in.buf) < in.base:
		in.move(in.base)
	case len(in.buf) > maxKeptBuffer && pending < in.base && in.need <= in.base:
		in.move(in.base)
	case pending == 0:
		in.start, in.end = 0, 0
	case in.start > 0 && (in.start+in.need > len(in.buf) || len(in.buf)-in.end < in.base/4):
		copy(in.buf, in.buf[in.start:in.end])
		in.start, in.end = 0, pending
	}
}

func (in *inbound) move(size int) {
	buf := make([]byte, size)
	in.end = copy(buf, in.buf[in.start:in.end])
	in.buf, in.start = buf, 0
}

func (in *inbound) add(n int) {
	in.end += n
	in.filled = n > 0 && in.end == len(in.buf) // more input may be waiting
}

// shrink releases memory while the connection is idle.
func (in *inbound) shrink() {
	if len(in.buf) > idleBuffer && in.pending() == 0 && in.need <= idleBuffer && in.base > idleBuffer {
		in.move(idleBuffer)
	}
}

func (in *inbound) pending() int { return in.end - in.start }
