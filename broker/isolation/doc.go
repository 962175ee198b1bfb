// Package isolation protects logs while a broker starts. It hides subjects that clients of other brokers must not reach
// yet, and keeps the broker out of the elections of logs whose newest entries it may have lost.
//
//	i, err := isolation.New(cfg) // before the first server starts
//	err = i.Hide(opts) // before each start
//	restart, err := i.Join(ctx, api, held) // once JetStream responds
//
// No state is persisted. A broker that dies partway is isolated again at its next start.
package isolation
