// Package pairdiff takes each feature of JetStream, and each pair of features, through the same steps in several
// settings, and compares what a client sees.
//
// The baseline is one server with file storage on fake time, which is never interrupted. The other settings have
// memory storage, three replicas, restarts, kills, changes of leader, or messages directly behind each other.
// nats-server is compared too, on real time. docs/design/testing.md says how to run and extend the comparison.
package pairdiff
