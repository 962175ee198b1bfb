package states

// Deprecated: Use [Decision].
type Standing = Decision

// Deprecated: Use [Seen].
type Heard = Seen

// Deprecated: Use [Reported].
type Told = Reported

// Deprecated: Use [ErrNoSuccessor].
var ErrNoHeir = ErrNoSuccessor

// Deprecated: Use [ErrObsolete].
var ErrPointless = ErrObsolete
