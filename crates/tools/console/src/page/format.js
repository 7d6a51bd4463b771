// Numbers, sizes and times as text.

const isMissing = value => value === null || value === undefined

/** An exact count: 1,234,567. */
export const count = number => isMissing(number) ? '–' : Math.round(number).toLocaleString('en-US')

/** A count with its noun: 1 key, 1,500 keys. */
export const several = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`

/** A rate, with decimals only while it is small. */
export const rate = number => isMissing(number) || number >= 10 ? count(number) : String(Number(number.toPrecision(2)))

/** A short number for an axis: 1.5M. */
export const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 }).format

export function size(bytes) {
  if (isMissing(bytes)) return '–'
  const units = ['B', 'KB', 'MB', 'GB', 'TB']
  let unit = 0
  while (Math.abs(bytes) >= 1023.5 && unit < units.length - 1) { bytes /= 1024; unit += 1 }
  return `${unit === 0 || bytes >= 100 ? Math.round(bytes) : Number(bytes.toPrecision(3))} ${units[unit]}`
}

export function micros(time) {
  if (time < 1000) return `${rate(time)} µs`
  return time < 1e6 ? `${rate(time / 1000)} ms` : `${rate(time / 1e6)} s`
}

export function percent(share) {
  if (isMissing(share)) return '–'
  const value = share * 100
  return `${value > 0 && value < 0.1 ? '<0.1' : Number(value.toFixed(1))}%`
}

/** A duration in its two largest units: 2 h 5 min. */
export function duration(seconds) {
  const all = Math.round(seconds)
  const parts = [[Math.floor(all / 86400), 'd'], [Math.floor(all / 3600) % 24, 'h'], [Math.floor(all / 60) % 60, 'min'], [all % 60, 's']]
  const first = parts.findIndex(([value]) => value > 0)
  return first < 0 ? '0 s' : parts.slice(first, first + 2).filter(([value]) => value > 0).map(([value, unit]) => `${count(value)} ${unit}`).join(' ')
}

export const ttl = millis => millis === null ? 'none' : duration(millis / 1000)

export const clock = millis => new Date(millis).toLocaleTimeString('en-GB')

/** The local date and time of a stream entry; a dash for a small or huge ID that the application chose itself. */
export function entryTime(id) {
  const millis = Number(id.split('-')[0])
  if (millis < 1e11 || millis > 1e13) return '–'
  return `${new Date(millis).toLocaleDateString('sv-SE')} ${clock(millis)}.${String(millis % 1000).padStart(3, '0')}`
}

const ESCAPES = { n: 10, r: 13, t: 9, '\\': 92 }

/** The bytes behind a text from the backend. If `escaped`, it contains \xNN, \n, \r, \t and \\. */
export function toBytes({ text, escaped }) {
  const encode = part => [...new TextEncoder().encode(part)]
  if (!escaped) return encode(text)
  return text.split(/(\\x[0-9a-fA-F]{2}|\\[nrt\\])/).flatMap((part, at) => at % 2 === 0 ? encode(part) : ESCAPES[part[1]] ?? parseInt(part.slice(2), 16))
}

export const hex = bytes => bytes.map(byte => byte.toString(16).padStart(2, '0')).join('')
