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

// Deprecated: Use [Options].
type Terms = Options

// Deprecated: Use [RefreshInterval].
const NewsEvery = RefreshInterval

// Deprecated: Use [Gateway.SetWarning].
func (g *Gateway) Remark(text string) { g.SetWarning(text) }

// Deprecated: Use [StateSuspect].
const StateDoubtful = StateSuspect

// Deprecated: Use [CauseFailback].
const CauseHome = CauseFailback
