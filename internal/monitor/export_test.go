package monitor

// Uptime exports formatUptime for tests.
var Uptime = formatUptime
