package broker

// Deprecated: Use [Sender].
type Courier = Sender

// Deprecated: Use [UnlistedClient].
type Visitor = UnlistedClient
