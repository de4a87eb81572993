package main

// Embed the time zone database, because a minimal container has none. Message schedules and the times_location setting
// in user JWTs refer to time zones by name.
import _ "time/tzdata"
