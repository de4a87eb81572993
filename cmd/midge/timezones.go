package main

// Embed the time zone database, which a minimal container lacks. Message schedules and the times_location setting of
// users refer to time zones by name.
import _ "time/tzdata"
