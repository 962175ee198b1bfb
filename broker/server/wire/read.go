package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

// maxIdleIntervals is the number of ping intervals without input that close a Conn.
const maxIdleIntervals = 3

// read decodes and dispatches until the connection ends, and returns why.
func (c *Conn) read() error {
	// Reusing one op avoids allocations, and is why a Msg is valid only during its handler.
	var o op
	idle := 0
	for {
		if err := c.in.next(&o); err != nil {
			return err
		}
		if o.kind == kindNone {
			if err := c.fill(&idle); err != nil {
				return err
			}
			continue
		}
		if err := c.handle(&o); err != nil {
			return err
		}
	}
}

// fill reads once. The deadline starts here, so that time spent in handlers does not count as idle time.
func (c *Conn) fill(idle *int) error {
	if err := c.conn.SetReadDeadline(time.Now().Add(c.cfg.PingInterval)); err != nil {
		return c.readError(err)
	}
	n, err := c.conn.Read(c.in.free())
	c.in.add(n)
	switch {
	case n > 0 || err == nil:
		*idle = 0
		return nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return c.readError(err)
	}
	c.in.shrink()
	*idle++
	if *idle >= maxIdleIntervals {
		return fmt.Errorf("%w: server %q sent nothing for %v", ErrSilent, c.server, maxIdleIntervals*c.cfg.PingInterval)
	}
	return unlessClosing(c.pongs.ping(c.out, nil))
}

// unlessClosing ignores ErrClosed, so that reading continues while Close flushes the buffer.
func unlessClosing(err error) error {
	if errors.Is(err, ErrClosed) {
		return nil
	}
	return err
}

func (c *Conn) readError(err error) error {
	return fmt.Errorf("read from server %q: %w", c.server, err)
}

func (c *Conn) handle(o *op) error {
	switch o.kind {
	case kindMsg:
		if sub := c.subs.find(o.sid); sub != nil {
			sub.handler(&o.msg)
		}
	case kindPing:
		return unlessClosing(c.out.control("PONG\r\n"))
	case kindPong:
		c.pongs.answered()
	case kindInfo:
		return c.applyInfo(o.text)
	case kindErr:
		return c.handleError(&ServerError{Text: string(o.text)})
	}
	return nil
}

// applyInfo handles a later INFO, which may change limits or announce a shutdown.
func (c *Conn) applyInfo(text []byte) error {
	old := c.info.Load()
	info := *old
	if err := json.Unmarshal(text, &info); err != nil {
		return fmt.Errorf("%w: INFO: %v", ErrProtocol, err)
	}
	c.in.maxMessage = max(c.cfg.MaxMessage, int(info.MaxPayload))
	c.info.Store(&info)
	if info.LameDuck && !old.LameDuck {
		c.cfg.Log.Info("server is shutting down and asks its clients to disconnect", "server", c.server)
	}
	return nil
}

func (c *Conn) handleError(err *ServerError) error {
	if !err.concernsOneOperation() {
		return err
	}
	c.cfg.Log.Warn("server refused an operation", "server", c.server, "error", err)
	if c.cfg.OnError != nil {
		c.cfg.OnError(err)
	}
	return nil
}
