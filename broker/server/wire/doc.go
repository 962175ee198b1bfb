// Package wire is a minimal NATS client for the data path, and for the route ports of [Peers].
//
// It exists for two reasons. nats.go parses a header block into a map and writes it in random order, but entries must
// keep the producer's header block byte for byte. And replication must not allocate per message. Administration, tools
// and clients use nats.go.
//
// # Guarantees
//
// Header blocks and bodies pass unchanged in both directions. Handlers receive messages in the order in which the
// server sent them, and messages published from one goroutine reach the server in order. Neither direction allocates
// per message in the steady state.
//
// A successful publish is only buffered. To confirm delivery, wait for the receiver's ack, or call Ping, which returns
// after the server has processed all earlier messages.
//
// # Concurrency
//
// Conn and Sub are safe for concurrent use. A Conn runs two goroutines: one reads and calls the handlers, and the other
// writes.
//
// A handler must not wait for the read goroutine. Inside a handler, Ping and Request block until their context is
// cancelled, and Close deadlocks. Subscribe, Unsubscribe, Publish and Flush are allowed. A Msg and its slices are valid
// only until the handler returns; use Msg.Clone to keep one.
//
// # Backpressure
//
// A slow handler stalls reading, so the server buffers and eventually drops the connection as a slow consumer. Flow
// control is therefore the job of the protocol above (credit, acks). Publishers block once Config.WriteBuffer bytes are
// waiting.
//
// # Failure
//
// A Conn never reconnects, because that would hide lost messages. After a failure, Done is closed and Err and all other
// calls return the reason. The caller dials again and resumes from the end of its own stream.
//
// A PING is sent after each Config.PingInterval without input, and the third idle interval closes the connection (6 s
// by default). A peer that stops reading is disconnected after Config.WriteTimeout. Time spent in handlers counts
// towards neither.
//
// Server errors that affect only one operation, such as a permission violation, are logged and passed to
// Config.OnError. All others close the connection with a *ServerError.
//
// # Testing
//
// Config.Dial can return an embedded server's in-process connection, or one end of a scripted net.Pipe. The decoder is
// a pure function and is tested without a connection.
package wire
