package stream

// origin is one of the ways in which a message enters a stream. [J-180]
type origin uint8

const (
	fromPublish  origin = iota // published by a client, alone or in a fast batch
	fromBatch                  // published in an atomic batch
	fromDelay                  // produced by a schedule that fires once, with the schedule's own body
	fromSchedule               // produced by any other schedule
	fromMarker                 // a delete marker
	fromMirror                 // copied by a mirror
	fromSource                 // copied from a source
	numOrigins
)

// step is something that the ingester does with a message. They are listed in the order in which they begin.
type step uint8

const (
	stepTransform   step = iota // apply the stream's subject transform
	stepSealed                  // refuse the message if the stream is sealed
	stepValidate                // refuse malformed or forbidden headers, and overlong subjects and header blocks
	stepConditions              // check the Nats-Expected headers, and the order of MQTT's writes
	stepEndSchedule             // remove the schedule that the message cancels, or that has fired for the last time
	stepDuplicates              // leave the message out if its Nats-Msg-Id is in the duplicate window
	stepRollup                  // remove the messages that it replaces
	stepCounter                 // turn an increment into the counter's new value
	stepLimits                  // check max_msg_size and the storage limits; the store enforces the other limits
	stepInterest                // with interest retention, store the message only if a consumer wants it
	stepTTL                     // give the message its TTL
	stepSequence                // give it the next sequence and the current time
	stepCleanHeader             // remove the status, the request info and the request for a trace
	stepTimers                  // set the timers for its expiry and its schedule
	stepRepublish               // republish it once it is committed
	numSteps
)

// stepRule is a cell of stepTable: taken, or else the reason why an origin skips a step.
type stepRule string

const (
	taken stepRule = "taken"

	checkedAsSchedule stepRule = "the schedule was checked when it was stored, and no publisher waits for an error"
	checkedInOrigin   stepRule = "the origin stream has accepted it, and refusing it would hold up all later messages"
	madeByServer      stepRule = "the stream has written it, without the headers that the step is about"
	hasNoMsgID        stepRule = "the stream has removed the id, which all messages of the schedule would share"
	replacesStored    stepRule = "it takes the place of a stored message, which must not be lost for lack of space"
	hasStoredSubject  stepRule = "it belongs on the subject of a stored message, which is transformed already"
	isExactCopy       stepRule = "a mirror keeps the sequences, timestamps and headers of its origin stream"
	cleanedBySource   stepRule = "the source has removed those headers, and keeps the ones for lifecycle tracing"
	neverOnCounter    stepRule = "a counter stream can neither have schedules nor be a mirror"
	endsCounter       stepRule = "it says that the counter has expired, and the next increment starts from 0"
	appendedAsWhole   stepRule = "a batch is appended as a whole, and its unwanted messages are removed afterwards"
)

// stepTable says which steps the messages of each origin take. TestStepTable fails if a cell is empty. [J-180]
var stepTable = [numSteps][numOrigins]stepRule{
	stepTransform: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMirror: taken, fromSource: taken,
		fromMarker: hasStoredSubject,
	},
	stepSealed: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken,
		fromMirror: taken, fromSource: taken,
	},
	stepValidate: {
		fromPublish: taken, fromBatch: taken,
		fromDelay: checkedAsSchedule, fromSchedule: checkedAsSchedule, fromMarker: madeByServer,
		fromMirror: checkedInOrigin, fromSource: checkedInOrigin,
	},
	stepConditions: {
		fromPublish: taken, fromBatch: taken,
		fromDelay: checkedAsSchedule, fromSchedule: checkedAsSchedule, fromMarker: madeByServer,
		fromMirror: checkedInOrigin, fromSource: checkedInOrigin,
	},
	stepEndSchedule: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMirror: taken, fromSource: taken,
		fromMarker: madeByServer,
	},
	stepDuplicates: {
		fromPublish: taken, fromBatch: taken, fromSource: taken,
		fromDelay: hasNoMsgID, fromSchedule: hasNoMsgID, fromMarker: madeByServer, fromMirror: isExactCopy,
	},
	stepRollup: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMirror: taken, fromSource: taken,
		fromMarker: "its subject has no other message; the header is for mirrors and sources",
	},
	stepCounter: {
		fromPublish: taken, fromBatch: taken, fromSource: taken,
		fromDelay: neverOnCounter, fromSchedule: neverOnCounter, fromMirror: neverOnCounter, fromMarker: endsCounter,
	},
	stepLimits: {
		fromPublish: taken, fromBatch: taken, fromSchedule: taken, fromMirror: taken, fromSource: taken,
		fromDelay: replacesStored, fromMarker: replacesStored,
	},
	stepInterest: {
		fromPublish: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken, fromMirror: taken, fromSource: taken,
		fromBatch: appendedAsWhole,
	},
	stepTTL: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken,
		fromMirror: taken, fromSource: taken,
	},
	stepSequence: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken, fromSource: taken,
		fromMirror: isExactCopy,
	},
	stepCleanHeader: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken,
		fromMarker: madeByServer, fromMirror: isExactCopy, fromSource: cleanedBySource,
	},
	stepTimers: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken,
		fromMirror: taken, fromSource: taken,
	},
	stepRepublish: {
		fromPublish: taken, fromBatch: taken, fromDelay: taken, fromSchedule: taken, fromMarker: taken,
		fromMirror: taken, fromSource: taken,
	},
}

// takenSteps is stepTable with one bit for each step, for the hot path.
var takenSteps = func() (sets [numOrigins]uint32) {
	for st, row := range stepTable {
		for o, rule := range row {
			if rule == taken {
				sets[o] |= 1 << st
			}
		}
	}
	return sets
}()

// takes reports whether the messages of the origin take a step.
func (o origin) takes(st step) bool { return takenSteps[o]&(1<<st) != 0 }
