package mirror

// Deprecated: Use [RateLimiter].
type Purse = RateLimiter

// Deprecated: Use [CreditPool].
type Bank = CreditPool

// Deprecated: Use [HolderState].
type Standing = HolderState

// Deprecated: Use [Missing].
const Lacking = Missing
