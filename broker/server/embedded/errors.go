package embedded

import (
	"errors"
	"fmt"
)

var (
	// ErrPortBusy is returned, as a *PortBusyError, if another process listens on one of the broker's addresses.
	ErrPortBusy = errors.New("port is busy")
	// ErrNameInUse is returned, as a *NameInUseError, if the cluster has a running server of the same name.
	ErrNameInUse = errors.New("name is in use")
	// ErrConfig is wrapped by errors that describe an invalid Config.
	ErrConfig = errors.New("invalid broker configuration")
	// ErrStart means that the server failed to start. The wrapping error has the server's last logged error.
	ErrStart = errors.New("NATS server did not start")
	// ErrEngine is returned by Failing if JetStream has stopped accepting writes, or Config.Failing reports an
	// error. The usual cause is a full disk. Free up space, then call Restart.
	ErrEngine = errors.New("the storage engine rejects writes until it is restarted")
)

// PortBusyError is ErrPortBusy with the address.
type PortBusyError struct{ Address string }

func (e *PortBusyError) Error() string {
	return fmt.Sprintf("port is busy: another process listens on %s; stop it or choose another port", e.Address)
}

// Is matches ErrPortBusy.
func (e *PortBusyError) Is(target error) bool { return target == ErrPortBusy }

// NameInUseError is ErrNameInUse with the name and the cluster.
type NameInUseError struct{ Name, Cluster string }

func (e *NameInUseError) Error() string {
	return fmt.Sprintf("name is in use: another process runs as node %s among the brokers of %s, and a duplicate would disrupt them; stop that process first (geomq region ls shows its address), or give this node a unique name (node)", e.Name, e.Cluster)
}

// Is matches ErrNameInUse.
func (e *NameInUseError) Is(target error) bool { return target == ErrNameInUse }
