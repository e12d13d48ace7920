# Run these tests with ".ci/run alerts". Prometheus 2.42 scraped these series every 15 s from applications that used
# Redis 7.0 servers. Series that stayed at zero or that no rule selects are omitted.
#
# A test with a fault checks the alerts that are firing when the fault ends, that no others fire at any time, and that
# they resolve. The other tests check that no alert ever fires.
rule_files:
  - ../alerts.yml
evaluation_interval: 15s

tests:
  - name: a healthy fleet
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '30 45 60 75 90 105 120 135 150 165 180 195 210 225 240 255 270 285 300 315 330 345 360 375 390 405 420 435 450 465 480 495 510 525 540 555 569 584 599 614 629 644 659 674 689 704 719 734 749 764'}
      - {series: 'redlock_node_up{node="a"}', values: '1x49'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x49'}
    promql_expr_test:
      - expr: &fired count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 735s
        exp_samples: []

  - name: bursts of 200 callers on one lock
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '362 400 549 600 778 800 964 1000 1154 1200 1359 1400 1565 1600 1760 1800 1939 2000 2139 2200 2353 2400 2538 2600 2744 2800 2947 3000 3150 3200 3343 3400 3550 3600 3749 3800 3955 4000 4159 4200 4359 4400 4547 4600 4747 4800 4940 5000 5149 5200'}
      - {series: 'redlock_node_up{node="a"}', values: '1x49'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x49'}
    promql_expr_test:
      - expr: *fired
        eval_time: 735s
        exp_samples: []

  - name: cancelled calls
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="held"}', values: '5 9 13x1 17 23 25 27 31 36 42 46 50 55 58 60 63 66 69 73 76 78 80 81 86 90 97 101 104 107 108 112 114 117 123 124 126 128 131 136 139 145 149 154 158 159 162 167 171 174'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '15 25 35 43 53 62 73 82 92 102 113 123 134 143 153 162 167 174 183 190 196 203 211 218 227 237 248 258 266 275 281 290 297 305 314 321 329 340 348 358 368 379 388 396 407 413 420 431 440 448'}
      - {series: 'redlock_acquire_seconds_count{outcome="other"}', values: '35 51 67 89 105 120 137 156 172 187 200 216 231 246 263 282 304 324 342 361 382 403 423 445 461 477 489 505 524 542 565 581 602 621 636 658 678 695 714 729 746 759 776 793 808 831 851 864 881 900'}
      - {series: 'redlock_node_up{node="a"}', values: '1x49'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x49'}
    promql_expr_test:
      - expr: *fired
        eval_time: 735s
        exp_samples: []

  - name: a rolling restart
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '31 46 61 76 91 106 121 136 151 166 181 196 211 226 241 256 271 286 301 316 331 346 361 376 391 406 421 436 451 466 481 496 511 526 541 556 571 586 601 616 631 646 661 676 691 706 721 736 751 766'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="down",node="b"}', values: '0x7 1x41'}
      - {series: 'redlock_node_events_total{event="down",node="c"}', values: '0x8 1x40'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="quarantined",node="b"}', values: '0x7 1x41'}
      - {series: 'redlock_node_events_total{event="quarantined",node="c"}', values: '0x8 1x40'}
      - {series: 'redlock_node_events_total{event="settled",node="a"}', values: '0x6 1x42'}
      - {series: 'redlock_node_events_total{event="settled",node="b"}', values: '0x7 1x41'}
      - {series: 'redlock_node_events_total{event="settled",node="c"}', values: '0x9 1x39'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x6 1x42'}
      - {series: 'redlock_node_events_total{event="up",node="b"}', values: '0x7 1x41'}
      - {series: 'redlock_node_events_total{event="up",node="c"}', values: '0x9 1x39'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x5 1 0x42'}
      - {series: 'redlock_node_quarantined{node="c"}', values: '0x8 1 0x39'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0 1x42'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x8 0 1x39'}
    promql_expr_test:
      - expr: *fired
        eval_time: 735s
        exp_samples: []

  - name: a rolling restart with six Lockers in one process
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '40 55 70 85 100 115 130 145 160 175 190 205 220 235 250 265 280 295 310 325 340 355 370 385 400 415 430 445 460 475 490 505 520 535 550 565 580 595 610 625 640 655 670 685 700 715 730 745 760'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x4 5x43'}
      - {series: 'redlock_node_events_total{event="down",node="b"}', values: '0x6 5x41'}
      - {series: 'redlock_node_events_total{event="down",node="c"}', values: '0x8 5x39'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x4 5x43'}
      - {series: 'redlock_node_events_total{event="quarantined",node="b"}', values: '0x6 5x41'}
      - {series: 'redlock_node_events_total{event="quarantined",node="c"}', values: '0x8 5x39'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x5 5x42'}
      - {series: 'redlock_node_events_total{event="up",node="b"}', values: '0x7 5x40'}
      - {series: 'redlock_node_events_total{event="up",node="c"}', values: '0x8 5x39'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x4 1 0x42'}
      - {series: 'redlock_node_quarantined{node="b"}', values: '0x6 1 0x40'}
      - {series: 'redlock_node_up{node="a"}', values: '1x4 0 1x42'}
      - {series: 'redlock_node_up{node="b"}', values: '1x6 0 1x40'}
      - {series: 'redlock_node_up{node="c"}', values: '1x48'}
    promql_expr_test:
      - expr: *fired
        eval_time: 720s
        exp_samples: []

  - name: a restart of a single node with AOF
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0x4 5 13x42'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '38 53 68 83 98 108 115 130 145 160 175 190 205 220 235 250 265 280 295 310 325 340 355 369 384 399 414 429 444 459 474 489 504 519 534 549 564 579 594 609 624 639 654 669 684 699 714 729 744'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x4 1x43'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x4 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x5 1x42'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x4 1 0x42'}
      - {series: 'redlock_node_up{node="a"}', values: '1x4 0 1x42'}
    promql_expr_test:
      - expr: *fired
        eval_time: 720s
        exp_samples: []

  - name: a planned Sentinel failover
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '9 14x4 21 28x42'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '0 10 25 40 55 70 78 86 101 116 131 146 161 176 191 206 221 236 251 266 281 296 311 326 341 356 371 386 401 416 431 446 461 476 491 506 521 536 551 566 581 596 611 625 640 655 670 685 700 715'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '1x5 2x43'}
      - {series: 'redlock_node_events_total{event="settled",node="a"}', values: '0 1x5 2x42'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0 1x5 2x42'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '1 0x4 1 0x42'}
      - {series: 'redlock_node_up{node="a"}', values: '0 1x4 0 1x42'}
    promql_expr_test:
      - expr: *fired
        eval_time: 735s
        exp_samples: []

  - name: a single node rejects writes with OOM while callers block
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '34 49 64 79 94 108x27 171 186 201 216 231 246 261 276 291 306 321 336 351 366 381 395'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x4 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x32 1x15'}
      - {series: 'redlock_node_up{node="a"}', values: '1x4 0x27 1x15'}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 493s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 538s
        exp_samples: []
      - expr: *fired
        eval_time: 720s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: a single node rejects writes with MISCONF while callers block
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '26 41 56 71 86 101 108x27 178 193 208 223 238 253 268 283 297 312 327 342 357 372 387 402'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x33 1x15'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0x27 1x15'}
    promql_expr_test:
      - expr: *firing
        eval_time: 501s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 546s
        exp_samples: []
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: a single node rejects writes with NOREPLICAS while callers block
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '29 44 59 74 89 104 107x27 180 195 210 225 240 255 270 285 300 315 330 345 360 375 390 405'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x33 1x15'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0x27 1x15'}
    promql_expr_test:
      - expr: *firing
        eval_time: 498s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 543s
        exp_samples: []
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: one of three nodes rejects writes with OOM
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '30 45 60 75 90 105 120 135 150 165 180 195 210 225 240 255 270 285 300 315 330 345 360 375 390 404 419 434 449 464 479 494 509 524 539 554 569 584 599 614 629 644 659 674 689 704 719 734 749 764'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x33 1x15'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0x27 1x15'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x49'}
    promql_expr_test:
      - expr: *firing
        eval_time: 496s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 541s
        exp_samples: []
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: one of three nodes rejects writes with MISCONF
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '34 49 64 79 94 109 124 139 154 169 184 199 214 229 244 259 274 289 304 319 334 349 364 379 394 409 424 439 453 468 483 498 513 528 543 558 573 588 603 618 633 648 663 678 693 708 723 738 753'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x4 1x43'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x32 1x15'}
      - {series: 'redlock_node_up{node="a"}', values: '1x4 0x27 1x15'}
      - {series: 'redlock_node_up{node="b"}', values: '1x48'}
      - {series: 'redlock_node_up{node="c"}', values: '1x48'}
    promql_expr_test:
      - expr: *firing
        eval_time: 492s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 537s
        exp_samples: []
      - expr: *fired
        eval_time: 720s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: one of three nodes is killed every 45 s
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '29 44 59 74 89 104 119 134 149 164 179 194 209 224 239 254 269 283 298 313 328 343 358 373 388 403 418 433 448 463 478 493 508 523 538 553 568 583 598 613 628 643 658 673 688 703 718 733 748 763'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x8 1x2 2x2 3x5 4x2 5x2 6x22'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x5 1x2 2x2 3x2 4x2 5x2 6x2 7x2 8x2 9x2 10x2 11x2 12x10'}
      - {series: 'redlock_node_events_total{event="settled",node="a"}', values: '0x5 1x2 2x2 3x2 4x2 5x2 6x2 7x2 8x2 9x2 10x2 11x2 12x10'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x5 1x2 2x2 3x2 4x2 5x2 6x2 7x2 8x2 9x2 10x2 11x2 12x10'}
      - {series: 'redlock_node_up{node="a"}', values: '1x49'}
      - {series: 'redlock_node_up{node="b"}', values: '1x49'}
      - {series: 'redlock_node_up{node="c"}', values: '1x49'}
    promql_expr_test:
      - expr: *firing
        eval_time: 572s
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}

  - name: a single node is down for 150 s
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0x5 6 21 36 51 66 81 96 111 126 141 156 160x32'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '21 36 51 66 81 96 105x10 116 131 146 161 176 191 206 221 236 251 266 281 296 311 326 341 356 371 386 401 416 431 446 461 476 491 506 521 536 551 566 581 596'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x15 1x33'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x16 1x32'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x15 1 0x32'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0x10 1x32'}
    promql_expr_test:
      - expr: *firing
        eval_time: 234s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 279s
        exp_samples: []
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}

  - name: a single node is down for 150 s while callers block
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '25 40 55 69 84 99 105x10 181 196 211 226 241 256 271 286 301 316 331 346 361 376 391 406 421 436 451 466 481 496 511 526 541 556 571 586 601 616 631 646 661'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x43'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x15 1x33'}
      - {series: 'redlock_node_events_total{event="settled",node="a"}', values: '0x16 1x32'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x16 1x32'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x15 1 0x32'}
      - {series: 'redlock_node_up{node="a"}', values: '1x5 0x10 1x32'}
    promql_expr_test:
      - expr: *firing
        eval_time: 230s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 275s
        exp_samples: []
      - expr: *fired
        eval_time: 735s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}

  - name: one of three nodes dies during a quarantine
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '34 49 64 79 94 109 124 139 154 169 184 199 214 229 244 259 274 289 304 319 334 349 363 378 393 408 423 438 453 468 483 498 513 528 543 558 573 588 603 618 633 648 663 678 693 708 723 738 753'}
      - {series: 'redlock_node_events_total{event="down",node="a"}', values: '0x5 1x42'}
      - {series: 'redlock_node_events_total{event="quarantined",node="a"}', values: '0x4 1x27 2x15'}
      - {series: 'redlock_node_events_total{event="settled",node="a"}', values: '0x33 1x14'}
      - {series: 'redlock_node_events_total{event="up",node="a"}', values: '0x33 1x14'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0x4 1 0x26 1 0x14'}
      - {series: 'redlock_node_up{node="a"}', values: '1x4 0x28 1x14'}
      - {series: 'redlock_node_up{node="b"}', values: '1x48'}
      - {series: 'redlock_node_up{node="c"}', values: '1x48'}
    promql_expr_test:
      - expr: *firing
        eval_time: 491s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
      - expr: *firing
        eval_time: 536s
        exp_samples: []
      - expr: *fired
        eval_time: 720s
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}
