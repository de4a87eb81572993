// Package pairdiff takes each feature of JetStream, and each pair of features, through the same steps in several
// settings, and compares what a client sees.
//
// The baseline is one server with file storage on fake time, which is never interrupted. The other settings have
// memory storage, three replicas, restarts, kills, changes of leader, or messages directly behind each other.
// nats-server is compared too, on real time. A mismatch with it fails the test unless a line in differences_test.go
// describes it. A busy machine changes the outcomes of nats-server, so CI does not run that comparison.
//
//	MIDGE_SEED=0 MIDGE_SEEDS=94 go test                      # all pairs, in two minutes of CPU time
//	MIDGE_SEED=17 go test -only '^ttl\+at$' -save /tmp       # one pair; writes the outcomes that differ
//	go test -timeout 0 -run NATSServer -reference -only mirror
//
// To add a feature, add a row in features_test.go. Keep its timers away from the others, which steps_test.go lists.
package pairdiff
