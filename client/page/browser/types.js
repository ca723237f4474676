// The JSDoc types of the scripts that explain the cluster. This file has no code, and is not part of the page: only the
// type checker reads it. The types list the members that those scripts use, which are not all that exist.

/**
 * A log entry.
 * @typedef {object} Entry
 * @property {number} i its index
 * @property {number} t its term
 * @property {string} w its text, such as `"SET 5"` with the quotes, or `no-op`; '' if it is unknown
 */

/**
 * Identifies a log entry by index and term. The text `w` matters if a bug gives a term two leaders, because then two
 * different entries can have the same index and term.
 * @typedef {{i: number, t: number, w?: string}} EntryId
 */

/**
 * A parsed log line: see client/page/line.rs. Every line has the members up to `role`. Which of the others exist
 * depends on `kind`: see event_kinds.rs, note.rs and play.rs in client/page.
 * @typedef {object} Line
 * @property {string} kind such as 'append' or 'denied'
 * @property {number} n its number on the tape
 * @property {number} at its time in milliseconds
 * @property {Line[]} causes the earlier lines that directly led to it
 * @property {number} node the id of the node that logged it; 0 for the web server and the clients
 * @property {number} term the term of that node
 * @property {string} role the role of that node
 *
 * @property {number} peer the other node that the line is about
 * @property {string} state of a connection, such as 'connected'; or of a client's request: 'asked', 'ok' or 'failed'
 * @property {string} words the text of a request or of entries
 * @property {string} why the reason, as text
 * @property {any} reason the reason, as data: see client/page/details.rs
 * @property {any} notice the message of the line, as data: see client/page/details.rs
 * @property {number} size the number of nodes in the cluster
 *
 * @property {string} oldRole the role that the node leaves
 * @property {boolean} pre the line is about a pre-vote
 * @property {number} votes how many votes the candidate has counted
 * @property {number} timerLeft the milliseconds that the node's election timer had left
 *
 * @property {EntryId} first the first of the entries that the line is about
 * @property {EntryId} last the last of them
 * @property {string} end the text of the last of them
 * @property {number} source the leader that sent the entries; 0 if the node is the leader itself
 * @property {boolean} client the leader appends the entries for a client
 * @property {number} copies how many replicas the leader has counted
 * @property {EntryId} snapshot the last entry of the node's snapshot
 * @property {string} id the entry that a reply to a client confirms, such as `2@1`
 * @property {{entries: [number, Entry | null][], committed: number}} [reads] in the first line of a process: what the
 *   page has read from it. See old_strings.js
 * @property {string} call a call or a return value of a student's node
 * @property {boolean} yes a student's node has accepted a string
 *
 * @property {string} does the type of a fault, such as 'cut' or 'crash'
 * @property {any} by the parameter of that fault
 * @property {number[]} peers the other ends of the links that the fault affects
 * @property {boolean} keepsLinks the line heals a node that had no fault on any link
 * @property {boolean} isNeedless the line heals a node that had no fault at all
 * @property {boolean} isStop the line shows that `peer`, which was running, has stopped
 * @property {boolean} unresolved the host name of `peer` does not resolve, so `peer` may still be running
 */

/**
 * What the log lines have shown of a node: see fold.js.
 * @typedef {object} Node
 * @property {number} id counted from 1
 * @property {boolean} up it is running
 * @property {Line | null} downLine the line that showed its last stop
 * @property {boolean} returns it has crashed, and will restart by itself
 * @property {boolean} known the page has got at least one of its lines
 * @property {Line | null} firstLine identifies its process; usually its START line
 * @property {boolean} heard the page is receiving its lines
 *
 * @property {string} role 'FOLLOWER', 'PRE-CAND', 'CANDIDATE' or 'LEADER'
 * @property {number} term
 * @property {number | null} votedFor 0 for nobody; null if it is unknown
 * @property {boolean} hasVoted it has voted since its start
 * @property {number} leader the id of the leader that it knows, or 0
 * @property {number} low its shortest election timeout in milliseconds
 * @property {number} high its longest election timeout in milliseconds; 0 if it is unknown
 * @property {Line | null} timedOut its first timeout since the last election, until it knows a leader again
 * @property {Line | null} steppedDown the line in which it gave up the leadership, while that explains its role
 * @property {boolean} preVote its candidacy began with a pre-vote
 * @property {number} votes how many votes it has counted as a candidate
 * @property {Record<number, boolean | Line>} ballots by voter, in its current round of requests: true if the vote has
 *   arrived, else the line in which the voter denied it, or false
 * @property {Record<number, Line>} denials by voter: the last line that denied it a vote, in any round
 *
 * @property {boolean} hasLog a line has shown where its log ends
 * @property {{t: number, w: string}[]} cells the term and the text of its entries from index `first` on
 * @property {number} first
 * @property {(index: number) => {t: number, w: string, isCommitted: boolean} | undefined} [readEntry] an entry whose
 *   string was read from the node: see old_strings.js
 * @property {number} snap the last index that its snapshot covers
 * @property {number} commit its commitIndex
 * @property {boolean} hasCommit a line has shown that commitIndex
 * @property {Record<number, number>} match by follower: the last acknowledged index that its lines show
 * @property {Line | null} wiped the line in which it started with an empty disk, in a cluster that had entries
 * @property {string} missing a committed entry that it has lost, such as `2@1`; or ''
 *
 * @property {number} pausedUntil the time at which its pause ends
 * @property {boolean} timerOff a fault has stopped its timers
 * @property {boolean} isolated one fault has cut all its links
 * @property {Record<number, string>} cut by peer: 'to', 'from' or 'both'
 * @property {Record<number, string>} delay by peer, such as '500ms'
 * @property {Record<number, string>} loss by peer, such as '30%'
 * @property {Record<number, boolean>} hold by peer: messages are held back
 */

/**
 * The attempt of a node to win a term.
 * @typedef {object} Candidacy
 * @property {number} id the candidate
 * @property {number} term
 * @property {number[]} granted the nodes that voted for it
 * @property {number[]} denied the nodes that denied its request
 * @property {boolean} contested one of them did so because it had already voted
 * @property {Record<number, string>} unreached by node: why the request could not reach it, such as 'link cut'
 * @property {boolean} won
 */

/**
 * The record of an entry that was overwritten, or that the state machine skipped. A skipped entry has only `skipped`,
 * and an overwritten one has only the other members.
 * @typedef {object} FateDetails
 * @property {{retry: boolean, first: number | null, why: string}} [skipped] see client/page/details.rs
 * @property {Line} line the line that last overwrote the entry
 * @property {number[]} had the nodes that had the entry
 * @property {boolean} wasCommitted the entry was committed when it was overwritten
 *
 * @typedef {Entry & FateDetails} Fate
 */

/** @typedef {{from: number, to: number, text: string}} Message a message between two nodes */

/**
 * The real variables of a simulated node: see client/page/play.rs.
 * @typedef {{votedFor: number | null, followers: {id: number, nextIndex: number, matchIndex: number}[]}} Variables
 */

/**
 * The cluster after some log lines: see fold.js. The optional members are added by main.js and story.js.
 * @typedef {object} State
 * @property {Node[]} nodes in the order of their ids
 * @property {number} size the number of nodes; 0 if no line has told it yet
 * @property {number} at the time of the last line
 * @property {number} top the highest term
 * @property {boolean} student the nodes run a student's program. Their lines show only calls, and no internal state.
 * @property {boolean} gaps some lines are missing
 * @property {Candidacy[]} candidacies the most recent ones
 * @property {Record<number, number>} committed by term: the highest index that any node has committed
 * @property {Fate[]} fates the most recent ones
 * @property {Fate | null} notice the newest fate, until the next write, election or fault
 * @property {{words: string, state: string, signs: Record<number, string>}[]} sends the last requests of clients.
 *   `signs` is non-empty for each node of a student that has the string.
 * @property {Message[] | null} [messages] the messages in flight, if they are known
 * @property {Variables[]} [variables] in the order of the nodes, if they are known
 * @property {boolean} [factsOnly] leave out what follows from the rules of Raft, because the nodes may have a bug, or
 *   because the reader is to find it out
 */

/**
 * All log lines in their order: see tape.js.
 * @typedef {object} Tape
 * @property {Line[]} lines
 * @property {State} head the state after the last line
 * @property {(pos: number) => State} stateAt the state before the line at this position
 * @property {(line: Line) => number} posOf the position of a line in `lines`; -1 if it has been dropped
 * @property {(pos: number, from: number, to: number) => Line[]} sameCluster the lines from `from` to before `to`,
 *   without those of another cluster than that of the line at `pos`
 */

/**
 * An explanation of the state: see why.js. The optional members keep headline.js from saying the same thing twice.
 * @typedef {object} Reason
 * @property {string[]} sentences some of them may be ''
 * @property {number} [candidateId] is set if the sentences are only about this candidate
 * @property {boolean} [reportsDenial] the sentences report a denied vote
 */

/**
 * A step of the walkthrough "See it again, slowly": the page shows the moment of `line`, with the sentence `words`.
 * @typedef {{line: Line, words: string}} Step
 */

/**
 * The line of an event, with the lines that are searched for its steps.
 * @typedef {{tape: Tape, line: Line, before: Line[], after: Line[]}} Surroundings
 */

/**
 * What the search for the steps of an event finds: see steps.js.
 * @typedef {Line | Step | undefined} Finding
 */
