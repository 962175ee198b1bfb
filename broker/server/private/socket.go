package private

import (
	"crypto/tls"
	"net"
	"reflect"

	"github.com/nats-io/nats-server/v2/server"
)

// SocketOf returns the TCP connection of a client that is logging in, or nil if it uses another transport. The server accepts
// connections itself, and has no option for their congestion control.
func SocketOf(client server.ClientAuthentication) (*net.TCPConn, error) {
	field, err := lockedField(reflect.ValueOf(client), "nc")
	if err != nil {
		return nil, err
	}
	conn, _ := field.Interface().(net.Conn)
	return tcpOf(conn), nil
}

// tcpOf returns the TCP connection below conn, or nil.
func tcpOf(conn net.Conn) *net.TCPConn {
	for {
		switch c := conn.(type) {
		case nil:
			return nil
		case *net.TCPConn:
			return c
		case *tls.Conn:
			conn = c.NetConn()
		default: // with optional TLS, the server wraps the connection to replay its first bytes
			conn = embeddedConn(c)
		}
	}
}

// embeddedConn returns the net.Conn that a wrapper embeds, or nil.
func embeddedConn(wrapper net.Conn) net.Conn {
	var inner *net.Conn
	v := reflect.ValueOf(wrapper)
	if v.Kind() != reflect.Pointer || fieldPtr(v.Elem(), "Conn", &inner) != nil {
		return nil
	}
	return *inner
}
