package private

import "github.com/nats-io/nats-server/v2/server"

// NormalizeConsumer fills in the defaults of a consumer's configuration, and checks it, as the server does for a stream
// without consumer limits. Any number of replicas that a stream could have is valid.
func NormalizeConsumer(cfg *server.ConsumerConfig, pedantic bool) *server.ApiError {
	stream := &server.StreamConfig{Replicas: server.StreamMaxReplicas}
	serverLimits := &server.JSLimitOpts{}
	accountLimits := &server.JetStreamAccountLimits{}
	if err := setConsumerDefaults(cfg, stream, serverLimits, accountLimits, pedantic); err != nil {
		return err
	}
	return checkConsumer(cfg, serverLimits, stream, nil, accountLimits, false)
}

// CheckConsumerUpdate returns the server's error if a consumer cannot be changed from one normalized configuration to
// another. A push consumer may always move to another subject: the caller must check that it has no subscriber.
func CheckConsumerUpdate(old, next server.ConsumerConfig) *server.ApiError {
	if old.DeliverSubject != "" && next.DeliverSubject != "" {
		next.DeliverSubject = old.DeliverSubject // the server then does not use the account
	}
	err := checkConsumerUpdate(nil, &old, &next)
	if err == nil {
		return nil
	}
	return server.NewJSConsumerCreateError(err, server.Unless(err))
}
