package gateway

// Deprecated: Use [Availability].
type Standing = Availability

// Deprecated: Use [Readiness].
type Told = Readiness

// Deprecated: Use [Throttle].
type Brake = Throttle

// Deprecated: Use [ThrottleHeader].
const BrakeHeader = ThrottleHeader

// Deprecated: Use [CauseHandshake].
const CauseStranger = CauseHandshake

// Deprecated: Use [ErrProtocol].
var ErrStranger = ErrProtocol
