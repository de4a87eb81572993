package protocol

// WriteOrderHeader numbers a server's write to an MQTT stream, so that the stream can keep the order of writes that are
// sent again. Its value has three fields, separated by spaces: the write's number, the number of the write that must
// precede it or 0, and the JetStream domain as in IfDomainHeader. The write of an MQTT connection has two more: a
// hash of the client ID, and the connection's epoch. The numbers are in base 36. The header is not stored.
//
const WriteOrderHeader = "Midge-Write-Order"

// EpochBits is the size of the largest epoch in WriteOrderHeader. It leaves room to count on in a uint64.
const EpochBits = 63

// SupersededWriteFormat is the description of the error 10071 with which a stream refuses a write whose epoch is too
// low. Its arguments are the client ID's highest epoch, and the nanoseconds since the stream's leader first saw that
// epoch.
const SupersededWriteFormat = "the client has had epoch %d for %d ns"

// WriteIDPrefix begins the Nats-Msg-Id of a server's write to an MQTT stream. The write's number follows.
const WriteIDPrefix = "$MQTT."
