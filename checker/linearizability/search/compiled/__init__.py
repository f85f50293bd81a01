"""The search for a linearization in JIT functions, for histories that are long or hard.

The idea
--------

Like ``search/breadth_first.py``, this is just-in-time linearization (Lowe 2017).
It goes through the events in time order and keeps all configurations that explain them so far.
Only when an operation returns must each configuration have linearized it, possibly after other open
operations.  This has three consequences:

* A configuration needs bits only for operations that are open.  Memory depends on how many are
  open at one time, not on how long the history is.
* A *crashed* (indeterminate) operation stays open for ever, as it may take effect at any time.  A
  bit for each would double the configurations every time.  Instead, crashed operations with equal
  calls share a counter: "2 of the 5 crashed writes of 7 have taken effect".
* A valid history has many linearizations.  The search first keeps few configurations, and goes
  back to keep more where it gets stuck.  Getting stuck proves a violation only if no configuration
  was dropped on the way.

A row
-----

One configuration is a *row* of 64-bit words. Each open answered operation has a bit position in it,
its *slot*. Crashed operations with equal calls share a counter, their *lane*. If the slots need W
words of bits, a row is:

    word   0         1 ... W        W+1 ... 2W     2W+1 ...
         +---------+--------------+--------------+-----------------------------------------+
         | state   | done         | pending      | used                                    |
         +---------+--------------+--------------+-----------------------------------------+
           a number  bit s: the     bit s: the     16 bits for each lane, 4 lanes in a word:
           for the   mutator in     observer in    | lane 3 | lane 2 | lane 1 | lane 0 |
           model's   slot s has     slot s has     how many of the lane's operations have
           state     taken effect   not yet found  taken effect; the top bit of each lane
                                    its answer     is 0, as a guard for comparisons

A slot is reused once its operation has returned, and a lane once nobody can notice the effect of
its operations any more. An *observer*, such as a read, changes no state; a *mutator* may.

An example
----------

A register holds nil.  The operations a, b and c take the slots 0, 1 and 2:

    a  write 1      |---------------------------|
    b  write 2          |-----------|
    c  read -> 1            |-------------|              time -->

These rows are kept after each event, with the bits of c, b and a from left to right:

    event         state  done  pend. linearized so far
    (start)       nil    000   000
    a is invoked  nil    000   000
    b is invoked  nil    000   000
    c is invoked  nil    000   100
    b returns     1      001   000    b a c
                  2      000   100    b
    c returns     1      001   000    b a c
    a returns     1      000   000    b a c

* a and b are invoked.  Mutators are not linearized before they must be, so the row stays.
* c is invoked.  An observer is linearized as soon as the state fits its answer.  The state is nil
  and not 1, so c gets its bit in ``pending``.
* b returns, so every row must have linearized it now.  There are two ways.  One row linearizes only
  b, so c still waits for the state 1.  The other linearizes b and then a, and now c fits too.  The
  bit of b is cleared in both rows, as its slot is free again.  The bit of a stays, as a is still
  open.  (The order "a, c, b" fits too, but ends in the state 2, which nobody reads.  "b, a, c" has
  linearized the same operations, so it is at least as good: rule 6 in ``breadth_first.py``.)
* c returns.  The first row has linearized it.  The second row must linearize a for that, and then
  equals the first, so one row is left.
* a returns.  The row has linearized it, and its bit is cleared.  A row is left after the last
  event, so the history is linearizable, in the order b, a, c.

Had c read 3, no row could have linearized it when it returned. The search would be stuck at c, and
would report that the register could only hold 1 or 2. If operation a had crashed, it would have
lane 0 instead of a slot.  Linearizing it would then add 1 to that counter in ``used``, instead of
setting a bit in ``done``.

The files
---------

A search goes through them in this order:

* ``search.py`` is the entry: operations and a model go in, an answer comes out.
* ``encode.py`` turns the operations into numbers, ``layout.py`` makes events, slots and lanes.
  ``precomputed.py`` has the transitions of texts; ``steps.py`` gets those of other
  models on demand.
* ``problem.py`` lists all arrays that the JIT functions share.
* ``engine.py`` decides how many configurations to keep, and gives the JIT function more memory or
  model steps when it needs them.
* ``breadth_first.py`` goes through the events.  It calls ``expand.py``, which linearizes one more
  operation after a row, and ``rows.py``, which compares rows and stores them.

The JIT functions run as plain Python, for a debugger or ``print``, if ``NUMBA_DISABLE_JIT=1`` is in
the environment.  Numpy then warns of overflows in a hash function, which are intended.
"""
