package client

// Deprecated: Use [DeliveryOptions].
type Terms = DeliveryOptions

// Deprecated: Use [Outcome].
type Word = Outcome

// Deprecated: Use [TransactionCheck].
type Question = TransactionCheck

// Deprecated: Use [IsPlaintextBroker].
func SpeaksNoTLS(err error) bool { return IsPlaintextBroker(err) }
